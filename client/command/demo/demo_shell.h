// What the user of the demo sees: sample keys, load, and a shell that kills and
// starts servers by number.
#ifndef KV739_CLIENT_COMMAND_DEMO_DEMO_SHELL_H_
#define KV739_CLIENT_COMMAND_DEMO_DEMO_SHELL_H_

#include "client/command/base/context.h"
#include "client/command/demo/demo_cluster.h"

namespace kv739::command {

// Waits until the cluster serves, then runs the shell to its end.
int RunDemoShell(Context& context, const DemoCluster& cluster);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_DEMO_DEMO_SHELL_H_
