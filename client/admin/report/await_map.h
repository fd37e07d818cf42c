// A change of the cluster metadata holds on a server once that server has the
// new map, which reaches it a moment after the change is recorded.
#ifndef KV739_CLIENT_ADMIN_REPORT_AWAIT_MAP_H_
#define KV739_CLIENT_ADMIN_REPORT_AWAIT_MAP_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"

namespace kv739::admin {

struct AwaitedMap {
  ClusterAnswers answers;           // the last ones
  std::vector<std::string> behind;  // servers that respond with an older map
};

// Blocks until every server that responds has a map of at least this epoch, for
// a few seconds at most.
AwaitedMap AwaitMap(ClusterClient* client, uint64_t epoch);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_AWAIT_MAP_H_
