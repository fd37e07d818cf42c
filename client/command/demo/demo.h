// `kv739 demo`: a temporary cluster of five servers, with load and a shell.
//
//   kv739 demo           waits for a signal or for the end of the shell
//     the shell          with the load; killed if its parent ends
//     the caretaker      in a session of its own, so it outlives a kill -9 of
//       kv739d -c        the others, and then removes servers and directory
//         5 servers
#ifndef KV739_CLIENT_COMMAND_DEMO_DEMO_H_
#define KV739_CLIENT_COMMAND_DEMO_DEMO_H_

#include "client/command/base/context.h"

namespace kv739::command {

// Forks, so the process must not have started a thread.
int Demo(Context& context);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_DEMO_DEMO_H_
