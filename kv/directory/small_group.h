// The exception to kSmallestGroup.
#ifndef KV739_KV_DIRECTORY_SMALL_GROUP_H_
#define KV739_KV_DIRECTORY_SMALL_GROUP_H_

#include <vector>

#include "absl/algorithm/container.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/single_server.h"
#include "kv/directory/directory.h"
#include "kv/upgrade/old_rules.h"

namespace kv739::kv {

// A single server that is growing may give up on servers that have not become
// voters. `target` (sorted) is the new target of its only group.
inline bool MayStaySmall(const ClusterMap& map,
                         const std::vector<raft::NodeId>& target) {
  return RulesOf(map).allows_small_group && map.groups.size() == 1 &&
         target.size() < kSmallestGroup &&
         absl::c_includes(target, map.groups.front().members) &&
         absl::c_any_of(target, [&map](raft::NodeId id) {
           return BeganAsSingle(map.cluster_id, id);
         });
}

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_SMALL_GROUP_H_
