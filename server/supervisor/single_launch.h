// How `kv739d --single` runs. A supervisor starts the server, so that `kv739
// member add` can add servers on this host. Those keep their data beside the
// first server's, in DATA-members/HOST-PORT, and start and stop with it.
#ifndef KV739_SERVER_SUPERVISOR_SINGLE_LAUNCH_H_
#define KV739_SERVER_SUPERVISOR_SINGLE_LAUNCH_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"
#include "server/node/node.h"
#include "server/supervisor/supervisor.h"

namespace kv739::server {

// `command` is the program and its arguments, as they were given.
SupervisorConfig SingleSupervisor(std::vector<std::string> command,
                                  const CommandLine& line,
                                  const Configuration& found);

// Completes the configuration of a server without peers: free ports, and where
// it listens. If its data is gone but that of added servers is not, it joins
// them instead of creating a second cluster.
absl::Status PrepareSingle(const CommandLine& line, NodeConfig* config);

}  // namespace kv739::server

#endif  // KV739_SERVER_SUPERVISOR_SINGLE_LAUNCH_H_
