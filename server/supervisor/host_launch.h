// Decides which servers of a cluster file a host runs, where their data is, and
// whether they run under a supervisor. The data directories are the only record
// of the servers that were added on a host.
#ifndef KV739_SERVER_SUPERVISOR_HOST_LAUNCH_H_
#define KV739_SERVER_SUPERVISOR_HOST_LAUNCH_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"
#include "server/supervisor/supervisor.h"

namespace kv739::server {

// With --listen auto, names the host's server if the host lacks its address.
inline constexpr char kListenVariable[] = "KV739_LISTEN";

struct OwnedServer {
  kv::Address address;
  std::string data;
  std::shared_ptr<const kv::ClusterMap> map;  // null if it cannot be read
  bool left = false;
  bool replaced = false;  // it has left, and a member has its address
};

// The root for servers that are added beside the one in `data`. It is not below
// `data`, which users delete to replace that one server.
std::string MembersRoot(const std::string& data);

// The servers in the directories `root`/HOST-PORT, and with `or_in_root` the
// one in `root` itself. A server that never finished joining is left out,
// because it must not join unasked. The result is sorted by directory.
std::vector<OwnedServer> FindOwnedServers(const std::string& root,
                                          const Settings& settings,
                                          bool or_in_root = false);

// Why a host that has data must wait: no listed server has one of its addresses
// yet. Empty if it need not wait.
std::string WhyHostWaits(const CommandLine& line, const Configuration& found);

// A directory HOST-PORT keeps its server when the cluster file gives that a new
// host name: the new name becomes a link to it.
void LinkMovedDirectories(const CommandLine& line, const Configuration& found);

// Without -c, sets the root of the host's data. For --listen auto, where the
// number of servers may change, also finds the directory of the only one.
absl::Status FindDataRoot(CommandLine* line, Configuration* found);

// Whether --listen auto runs the one server that it has found under a
// supervisor.
bool NeedsSupervisor(const CommandLine& line, const Configuration& found);

// The servers of the cluster file that are on this host, and the other members
// whose directories it owns. `command` is the command line of this process.
absl::StatusOr<SupervisorConfig> HostSupervisor(
    const std::vector<std::string>& command, const CommandLine& line,
    const Configuration& found);

}  // namespace kv739::server

#endif  // KV739_SERVER_SUPERVISOR_HOST_LAUNCH_H_
