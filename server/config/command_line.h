// What kv739d was asked to do.
#ifndef KV739_SERVER_COMMAND_LINE_H_
#define KV739_SERVER_COMMAND_LINE_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace kv739::server {

// As --listen: the server of the file that is on this host. Several are run
// like those of -c, with their data below --data.
inline constexpr char kListenAuto[] = "auto";

struct CommandLine {
  enum class Action : uint8_t {
    kRunNode,        // which server it is, configuration.h finds out
    kRunSupervisor,  // cluster and data_root are given
    kPrintSettings,
    kPrintVersion,
    kPrintHelp,
  };
  Action action = Action::kPrintHelp;
  std::string cluster;  // path
  std::string listen;   // host:port, or kListenAuto
  std::string bind;     // empty: as the settings say
  std::string data;
  bool single = false;
  bool no_supervisor = false;
  uint16_t port = 0;  // 0: not given
  std::string zone;
  bool join = false;
  bool new_cluster = false;
  bool await_restore = false;
  bool insecure = false;
  std::string discover;  // a DNS name
  uint32_t expect = 0;
  uint32_t group_size = 0;  // 0: not given
  // Of a server that joins and is not in the file; 0: as for a further server
  // of its host.
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  bool redis = false;
  uint16_t redis_port = 0;
  std::string data_root = "data";
  std::string settings;  // path; empty: defaults
  // Instead of cluster, listen and data, or beside them.
  std::string config;  // path of the server's own file
  std::string id;
  std::string addr;
  std::string peers;
  bool ByClusterFile() const {
    return config.empty() && id.empty() && addr.empty() && peers.empty() &&
           !single && port == 0;
  }
  // Settings by other names and in other units, as they were given.
  std::string heartbeat_interval;
  std::string sync_interval;
  std::string replication_factor;
  std::string virtual_nodes;
};

// Long flags may begin with one dash too, as those of programs in Go do.
// INVALID_ARGUMENT says what is wrong, with the nearest known flag for an
// unknown one.
absl::StatusOr<CommandLine> ParseCommandLine(int argc, const char* const* argv);

// The ways to call it, a line each.
std::string UsageText();
// The text of --help.
std::string HelpText();
// "kv739d 0.1.0 (1a2b3c4d)"
std::string VersionText();

}  // namespace kv739::server

#endif  // KV739_SERVER_COMMAND_LINE_H_
