// When a group ends a slot move without the other group.
//
//   this group is   | and                                   | it proposes
//   ----------------+---------------------------------------+------------------
//   the source,     | the destination is lost; or the move  | EndExport, after
//   not fenced yet  | is cancelled; or the destination is   | BeginExport if it
//                   | draining and has no majority          | had not begun
//   the destination | the source is lost, or the map no     | Abandon
//                   | longer has the move, or one of its    |
//                   | servers is short of disk space        |
//
// The destination takes over only with a page from behind the fence, and the
// source cannot fence a move that has ended in its log. So both are safe at any
// time, provided that the leader decides from its applied table and has no
// unapplied Fence in its log.
//
// Pure functions.
#ifndef KV739_SERVER_REPLICA_MOVE_ABORTS_H_
#define KV739_SERVER_REPLICA_MOVE_ABORTS_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "kv/cluster/cluster_map.h"
#include "kv/slots/slots.h"
#include "raft/types.h"
#include "server/membership/wait_times.h"

namespace kv739::server {

// Open moves of one group whose other group has no reachable majority.
struct AbsentPartners {
  std::vector<uint64_t> now;
  // For `lost_ticks` of the move's lifetime. A move that is started again is
  // therefore not aborted in a tight loop.
  std::vector<uint64_t> lost;
  // Not a partner, but ends moves alike: a server of this group that is short
  // of disk space, or none.
  raft::NodeId short_member = {};
};
AbsentPartners FindAbsentPartners(
    const kv::ClusterMap& map, raft::GroupId group,
    absl::FunctionRef<bool(raft::NodeId)> is_there, const WaitTimes& waits,
    uint64_t lost_ticks);

// The next step of each move that the group is to abort.
std::vector<kv::SlotChange> PlanAborts(const kv::ClusterMap& map,
                                       const kv::SlotTable& table,
                                       raft::GroupId group,
                                       const AbsentPartners& absent);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_ABORTS_H_
