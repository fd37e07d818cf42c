// Whether enough voters of a group are connected. Pure.
#ifndef KV739_SERVER_MEMBERSHIP_LIVE_MAJORITY_H_
#define KV739_SERVER_MEMBERSHIP_LIVE_MAJORITY_H_

#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::server {

// OK, or FAILED_PRECONDITION with the voters that are not connected. `when`
// continues "group 1 ...": "is currently" or "would be left".
absl::Status CheckMajority(const kv::ClusterMap& map, raft::GroupId group,
                           const std::vector<raft::NodeId>& voters,
                           absl::string_view when,
                           absl::FunctionRef<bool(raft::NodeId)> is_there);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_LIVE_MAJORITY_H_
