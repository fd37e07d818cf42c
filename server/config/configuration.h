// All that a server is told, whichever way: one loader for the flags, the
// cluster file, the settings file and the server's own file. Each says its part
// and none hides another: what two of them say differently is an error that
// names both places. The exceptions are older than that rule: --bind goes
// before server.bind, and ports of settings before those of the cluster file.
#ifndef KV739_SERVER_CONFIGURATION_H_
#define KV739_SERVER_CONFIGURATION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/dns_name.h"
#include "server/config/command_line.h"
#include "server/config/peers.h"
#include "server/config/settings.h"
#include "server/config/settings_layers.h"

namespace kv739::server {

struct Configuration {
  Settings settings;
  SettingPlaces places;  // of the settings that are not defaults

  // Not there when nobody was asked for: for --print-settings alone.
  std::optional<kv::ClusterFile> cluster;
  std::string cluster_place;            // the file's path, "--peers"
  std::optional<kv::DnsName> discover;  // `cluster` then has only this server
  // None for all servers of this host.
  std::optional<kv::Address> self;
  std::string self_place;
  Said data;  // directory; without a place it is the default
  Said zone;
  Said also_listen;  // a further host:port
  // Which were given without a host, as ":50051". They stand as all addresses.
  struct {
    bool bind = false;
    bool also_listen = false;
    bool http = false;
  } hostless;
  std::string obstacle;  // why --listen auto has found no server here
  // No peers are configured, and `cluster` has only this server.
  bool single = false;
  std::vector<std::string> notices;  // for the server log

  // The settings file that would give the settings. Comments say the rest, and
  // where everything is from.
  std::string ToYaml() const;
};

// Reads the files that `line` names. May ask the resolver whether a host is
// this one. INVALID_ARGUMENT or NOT_FOUND with the place.
//
// A list of fewer than three servers cannot create a cluster. It is accepted
// with --join, and with `resumes`: for a server that has data.
absl::StatusOr<Configuration> LoadConfiguration(const CommandLine& line,
                                                bool resumes = false);

// Where the server `address` has its data below `root`, unless it is told.
std::string DataDirectoryBelow(const std::string& root,
                               const kv::Address& address);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIGURATION_H_
