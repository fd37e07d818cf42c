// Signals for all processes below this one, whatever their process group. It
// does not allocate, so the child of a multithreaded process may use it.
#ifndef KV739_CLIENT_COMMAND_BASE_DESCENDANTS_H_
#define KV739_CLIENT_COMMAND_BASE_DESCENDANTS_H_

#include <sys/types.h>

namespace kv739::command {

inline constexpr pid_t kNoProcessGroup = -1;

// False if /proc is missing, or belongs to another PID namespace. A process
// that starts meanwhile may be missed. Those in the group `spared` get nothing.
bool SignalDescendants(int signal, pid_t spared = kNoProcessGroup);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_DESCENDANTS_H_
