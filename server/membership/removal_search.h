// The search behind removal_plan.h, which has the rules: finds an end state in
// which no remaining group has a server that is not active. Pure.
#ifndef KV739_SERVER_MEMBERSHIP_REMOVAL_SEARCH_H_
#define KV739_SERVER_MEMBERSHIP_REMOVAL_SEARCH_H_

#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/membership/removal_plan.h"

namespace kv739::server {

// Sorted; empty if the group is closed.
using EndVoters = std::vector<raft::NodeId>;

// One entry per group of `map`. `named` are the servers to remove, in addition
// to those that are not active in `map`.
absl::StatusOr<std::vector<EndVoters>> SearchEndState(
    const kv::ClusterMap& map, const absl::flat_hash_set<raft::NodeId>& named,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_REMOVAL_SEARCH_H_
