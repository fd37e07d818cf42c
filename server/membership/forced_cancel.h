// Ends a move whose destination is lost for good, on an operator's word.
//
// Past the fence only the destination's log knows whether it took the slots
// over. So the destination is removed together with the move: if its servers
// return, they find their group gone and delete it.
#ifndef KV739_SERVER_MEMBERSHIP_FORCED_CANCEL_H_
#define KV739_SERVER_MEMBERSHIP_FORCED_CANCEL_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"

namespace kv739::server {

// The changes to make, in this order. If they are interrupted, the command can
// be repeated, or the planner closes the group. NOT_FOUND for a move that is
// not open; FAILED_PRECONDITION if the destination has a reachable majority or
// owns slots.
absl::StatusOr<std::vector<kv::DirectoryChange>> PlanForcedCancel(
    const kv::ClusterMap& map, uint64_t move,
    absl::FunctionRef<bool(raft::NodeId)> is_there);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_FORCED_CANCEL_H_
