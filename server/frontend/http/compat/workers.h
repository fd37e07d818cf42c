// The servers by the names that the routes of /api/kv give them: w1 is the
// first server of the cluster map, which begins in the order of the cluster
// file. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_COMPAT_WORKERS_H_
#define KV739_SERVER_FRONTEND_HTTP_COMPAT_WORKERS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::http_frontend {

using IsUp = std::function<bool(raft::NodeId)>;

struct Worker {
  std::string name;
  const kv::NodeInfo* node;
};
// Without servers that have left. Valid as long as the map.
std::vector<Worker> WorkersOf(const kv::ClusterMap& map);

// The name of the server at an address, or the address when the map does not
// have it.
std::string WorkerAt(const kv::ClusterMap& map, absl::string_view address);

// Where a key is: first the server that leads its group, whose address is
// given, and enough others for a majority, which has every write that is
// answered; then the rest of the group, which may be behind. Servers that are
// down are left out.
struct Placement {
  std::vector<std::string> synchronous;
  std::vector<std::string> asynchronous;
};
Placement PlacementOf(const kv::ClusterMap& map, absl::string_view key,
                      absl::string_view leader, const IsUp& is_up);

// By slot: whether the server has it.
std::vector<bool> SlotsOf(const kv::ClusterMap& map, const Worker& worker);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_COMPAT_WORKERS_H_
