// What the steps of a recovery do to the cluster map. Pure functions.
#ifndef KV739_KV_DIRECTORY_RECOVERY_CHANGE_H_
#define KV739_KV_DIRECTORY_RECOVERY_CHANGE_H_

#include "absl/status/status.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::kv {

// Checks only the form, which no map is needed for.
absl::Status CheckRecoveryOrder(const RecoveryOrder& order);
absl::Status CheckRecoveryState(const ClusterMap& map);

// `map` means nothing after an error.
absl::Status ApplyRecoveryChange(const ChangeRecovery& change, ClusterMap* map);

// A voter of group 0 that a recovery has borrowed from other groups, so that it
// has too many places; or none.
raft::NodeId FindBorrowedServer(const ClusterMap& map);

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_RECOVERY_CHANGE_H_
