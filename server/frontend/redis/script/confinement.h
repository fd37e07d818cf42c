// Limits what a script can do if it breaks out of the Lua interpreter.
#ifndef KV739_SERVER_FRONTEND_REDIS_SCRIPT_CONFINEMENT_H_
#define KV739_SERVER_FRONTEND_REDIS_SCRIPT_CONFINEMENT_H_

#include <cstdint>

#include "absl/status/status.h"

namespace kv739::redis {

// From now on this process can only receive on the socket that is its standard
// input, send on its standard output, allocate up to `more_bytes` of further
// memory, and exit. Other system calls fail with EPERM.
absl::Status ConfineProcess(uint64_t more_bytes);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_SCRIPT_CONFINEMENT_H_
