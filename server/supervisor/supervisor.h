// Runs the servers of a host, each as a process of its own, and stops them.
// It restarts none on its own. A server that has exited is left for an operator
// to start again through the supervisor's socket or a start port, as servers
// that the file does not name are (kv/cluster/supervisor_protocol.h).
//
// One thread, which the caller gives; it must be the only one of the process
// beside the log's when it begins, and it blocks SIGINT, SIGTERM, SIGHUP
// and SIGCHLD for good. SIGHUP is passed on to the servers; for the first two
// see stop_signals.h.
// Children are process groups of their own, so that Ctrl-C in a terminal
// reaches the supervisor alone, and get SIGTERM when it dies in any way. They
// find the socket in their environment (kSupervisorVariable).
#ifndef KV739_SERVER_SUPERVISOR_SUPERVISOR_H_
#define KV739_SERVER_SUPERVISOR_SUPERVISOR_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"
#include "server/config/configuration.h"

namespace kv739::server {

// What starts a server that is to join a cluster, behind its other arguments.
inline constexpr char kJoinFlag[] = "--join";
// Servers that the file does not name and one supervisor runs at most.
inline constexpr size_t kMaxAddedServers = 256;

struct SupervisedServer {
  std::string address;               // its name
  std::vector<std::string> command;  // program and arguments
  std::string data = {};             // its data directory
  bool left = false;                 // the cluster, so it is not started
};

// The start port of a server that does not run (kv::StartPortOf). It serves one
// call, Admin.StartServer, to the callers that the server itself would admit,
// passes it to the supervisor's socket, and adds it to the server's audit log.
// It has threads of its own.
class StartPort {
 public:
  // Reads the cluster file and the settings as they are now. Any thread.
  using ReadConfiguration = std::function<absl::StatusOr<Configuration>()>;
  static absl::StatusOr<std::unique_ptr<StartPort>> Open(
      const SupervisedServer& server, const std::string& socket,
      ReadConfiguration read);
  virtual ~StartPort() = default;

  // Whether Open() would now choose the same address and TLS settings.
  virtual bool IsCurrent() const = 0;
  // Whether its name has gained an address that it does not listen on. Each
  // call continues the lookups (AddressWatch), and none blocks.
  virtual bool LacksAddress() = 0;
};

struct SupervisorConfig {
  std::vector<SupervisedServer> servers;
  // Path of the socket; empty: none. When it cannot be had, that is said and
  // the servers run without it, unless another supervisor has it.
  std::string socket = {};
  // How a server of this host that is not among `servers` is run; empty: not.
  std::function<SupervisedServer(const kv::Address&)> make = {};
  // The servers get SIGKILL instead of SIGTERM when the supervisor dies.
  bool kill_with_supervisor = false;
  // It outlives its last server if one was stopped through the API, has found
  // that it is no member, or was killed where no service manager restarts it.
  bool stays = false;
  // For the start ports; empty: there are none.
  StartPort::ReadConfiguration read = {};
};

// Runs them until all have ended and none waits for a start. Exit code: 0 when
// they were asked to stop and those still running did so in order; 130 when a
// second Ctrl-C killed them; without a signal the code that all of them ended
// with last, or 1 when they differ; 3 when another supervisor is not idle. A
// service manager gets 128 plus the signal that has killed them.
int RunSupervisor(SupervisorConfig config);

// "stopped in order", "data directory in use or damaged", ...
std::string DescribeExit(int wait_status);

}  // namespace kv739::server

#endif  // KV739_SERVER_SUPERVISOR_SUPERVISOR_H_
