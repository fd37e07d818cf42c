// The files and processes of the demo's cluster.
#ifndef KV739_CLIENT_COMMAND_DEMO_DEMO_CLUSTER_H_
#define KV739_CLIENT_COMMAND_DEMO_DEMO_CLUSTER_H_

#include <signal.h>
#include <sys/types.h>

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/net/socket.h"

namespace kv739::command {

struct DemoCluster {
  std::string directory;
  std::vector<std::string> servers;  // host:port
  std::string console_url;
  int redis_port = 0;                // of the first server
  std::vector<Socket> reservations;  // keep other demos off these ports
  pid_t caretaker = 0;

  std::string ClusterFile() const { return directory + "/cluster.conf"; }
  std::string SettingsFile() const { return directory + "/settings.yaml"; }
  std::string LogFile() const { return directory + "/kv739d.log"; }
  // Exists while the supervisor is not running.
  std::string ExitMarker() const { return directory + "/exited"; }
};

// Makes the caretaker start the supervisor again, if it has exited.
inline constexpr int kRestartSignal = SIGUSR1;

// The path of kv739d.
absl::StatusOr<std::string> FindServerProgram();

// Chooses ports, writes the files, and starts the servers without waiting for
// them. Afterwards this process's environment names only the new cluster.
absl::StatusOr<DemoCluster> StartDemoCluster(const std::string& program);

// Kills the servers and removes the directory. Both also happen if this process
// ends without this call.
void RemoveDemoCluster(const DemoCluster& cluster);

// Like fork(). The child gets `signal` when this process ends.
pid_t ForkDependent(int signal);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_DEMO_DEMO_CLUSTER_H_
