// Finds the servers whose data directories are below a supervisor's root. The
// directories are the only record of the servers that were added on a host.
#ifndef KV739_SERVER_OWNED_SERVERS_H_
#define KV739_SERVER_OWNED_SERVERS_H_

#include <memory>
#include <string>
#include <vector>

#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "server/config/settings.h"

namespace kv739::server {

struct OwnedServer {
  kv::Address address;
  std::string data;
  std::shared_ptr<const kv::ClusterMap> map;  // null if it cannot be read
  bool left = false;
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

}  // namespace kv739::server

#endif  // KV739_SERVER_OWNED_SERVERS_H_
