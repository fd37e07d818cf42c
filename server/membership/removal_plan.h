// Plans the removal of a set of servers as a whole. Pure: it computes the end
// state and the directory changes that record it.
//
// Every group that changes ends with 3 to 9 voters and a live majority, and no
// server ends in more than `groups_per_five` groups. In order of preference:
//
//   1. Connected spares replace the leaving voters. Sibling groups get the same
//      ones, and every group gets its third voter before any gets a fourth.
//   2. Without spares a group shrinks, down to three voters.
//   3. A group that would have fewer is drained and closed. Its remaining
//      servers then fill the other groups that lose voters, up to the size.
//   4. Group 0 cannot be closed, so other groups are closed to free servers for
//      it: first those that are too small anyway, then those that lose voters,
//      and only then one without leaving servers; the fewest slots first.
//
// A group that stays loses only the named servers, and does not change unless
// it has one. A group needs a live majority to change or to drain, unless it
// has no slots: then it is closed. If three or more voters would remain without
// a live majority and spares cannot restore it, the removal is rejected:
// servers that may return are no reason to close their group.
//
// Within these rules a plan is found whenever one exists, and a group prefers
// servers from the zone in which it has the fewest voters.
#ifndef KV739_SERVER_MEMBERSHIP_REMOVAL_PLAN_H_
#define KV739_SERVER_MEMBERSHIP_REMOVAL_PLAN_H_

#include <functional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"

namespace kv739::server {

struct RemovalOptions {
  // Whether a group may wait for the servers of groups that are closed.
  bool may_wait = true;
  // Whether the spare has disk space for a replica of the group; if so, it gets
  // that replica. Otherwise it is chosen only for a group that needs it to
  // survive. Empty: all have.
  std::function<bool(raft::GroupId, raft::NodeId)> fits = nullptr;
};

// The changes to propose, in order: one kv::RemoveNodes, or one kv::RemoveNode
// per server if the only group stays small. None if all are leaving or have
// left. NOT_FOUND for an unknown server; FAILED_PRECONDITION, with the group
// and the reason, if there is no plan.
absl::StatusOr<std::vector<kv::DirectoryChange>> PlanRemoval(
    const kv::ClusterMap& map, absl::Span<const raft::NodeId> leaving,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options = {});

// The map after the changes, or why they are rejected. `check` is given that
// map. A drain normally fills the leaving servers before their replacements are
// free. If `check` rejects that, the changes are turned into a plan in which
// the replacements join first (kv::RemoveNodes::overlap), if it accepts that.
absl::StatusOr<kv::ClusterMap> FitRemoval(
    const kv::ClusterMap& map, std::vector<kv::DirectoryChange>* changes,
    absl::FunctionRef<absl::Status(const kv::ClusterMap&)> check);

// Keeps leaving servers after all. They return to the groups that they are
// still members of, draining groups that they or a waiting group depend on
// serve again, and the removal of any other servers is planned again. Servers
// that have left are skipped. No change if all are active. FAILED_PRECONDITION
// also if some have left and none is leaving.
absl::StatusOr<std::vector<kv::DirectoryChange>> PlanRemovalUndo(
    const kv::ClusterMap& map, absl::Span<const raft::NodeId> staying,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options = {});

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_REMOVAL_PLAN_H_
