// What operators ask of whole groups, as changes of the directory: made by the
// leader of group 0, as in member_changes.h.
#ifndef KV739_SERVER_GROUP_CHANGES_H_
#define KV739_SERVER_GROUP_CHANGES_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"
#include "server/membership/member_changes.h"

namespace kv739::server {

// A new group of these servers; `servers` empty: of spares that are there,
// those that were set free too. FAILED_PRECONDITION, with their number, when
// there are fewer, and when one of `servers` is not there; what the directory
// would say.
absl::StatusOr<kv::FormGroup> PlanGroup(const kv::ClusterMap& map,
                                        const std::vector<std::string>& servers,
                                        const IsThere& is_there);
// The group is to go, or to stay after all. FAILED_PRECONDITION when it has no
// majority that is there and could so not give its slots away; what the
// directory would say.
absl::StatusOr<kv::DrainGroup> PlanDrain(const kv::ClusterMap& map,
                                         raft::GroupId group, bool undo,
                                         const IsThere& is_there);

struct ResizePlan {
  std::vector<kv::GroupTarget> changes;  // those of siblings are adjacent
  // They are changing, or have too few reachable voters.
  std::vector<raft::GroupId> skipped;
  uint32_t missing_servers = 0;  // to fill the other groups
};
// Gives the map's group size to every group that stays. Groups with the same
// voters get the same new ones, which are reachable and spread over zones.
ResizePlan PlanResize(const kv::ClusterMap& map, const IsThere& is_there,
                      const RemovalOptions& options = {});

}  // namespace kv739::server

#endif  // KV739_SERVER_GROUP_CHANGES_H_
