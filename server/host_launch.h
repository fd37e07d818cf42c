// Decides which servers of a cluster file a host runs, where their data is, and
// whether they run under a supervisor.
#ifndef KV739_SERVER_HOST_LAUNCH_H_
#define KV739_SERVER_HOST_LAUNCH_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"
#include "server/supervisor.h"

namespace kv739::server {

// With the value 1, even one server runs under a supervisor, which stays when
// its last server is stopped through the API.
inline constexpr char kSuperviseVariable[] = "KV739_SUPERVISE";
// Its value when a server has restarted itself only to wait for `member add`.
inline constexpr char kSuperviseToJoin[] = "to-join";

// For --listen auto, where the number of servers on this host may change. Sets
// the root of their data, and the directory of the server if there is one.
absl::Status FindDataOfAuto(CommandLine* line, Configuration* found);

// Whether a command line that names one server runs it under a supervisor.
bool NeedsSupervisor(const CommandLine& line, const Configuration& found);

// The servers of the cluster file that are on this host, and the other members
// whose directories it owns. `command` is the command line of this process.
absl::StatusOr<SupervisorConfig> HostSupervisor(
    const std::vector<std::string>& command, const CommandLine& line,
    const Configuration& found);

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_LAUNCH_H_
