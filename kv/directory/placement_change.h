// The changes of the cluster metadata that say where servers are: their zones
// and addresses. directory.h has their rules.
#ifndef KV739_KV_DIRECTORY_PLACEMENT_CHANGE_H_
#define KV739_KV_DIRECTORY_PLACEMENT_CHANGE_H_

#include "absl/status/status.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"

namespace kv739::kv {

// After an error, `map` must be discarded.
absl::Status ApplyPlacementChange(const SetZone& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SetRespPort& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SetMachine& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SetKeptSpares& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SetLeaderZone& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const ExchangeNodes& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SetAddress& change, ClusterMap* map);
absl::Status ApplyPlacementChange(const SpreadOverHosts& change,
                                  ClusterMap* map);
absl::Status ApplyPlacementChange(const SetGroupSize& change, ClusterMap* map);

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_PLACEMENT_CHANGE_H_
