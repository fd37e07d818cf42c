// Whether data fits on a server: the one rule for slot moves, drains, new
// replicas and snapshots.
//
// A server rejects new data when it has no room above its reserve. It keeps a
// *headroom* above that: a quarter of its data, for compaction, and a *margin*
// for clients of one reserve (half a reserve on a very small disk).
//
//   free above the reserve      | what follows
//   ----------------------------+-----------------------------------------------
//   more than the headroom      | it receives slots, as long as that stays true
//   less than half the headroom | it is *short*: moves to it are aborted, and
//                               | its groups give slots away until three
//                               | quarters of the headroom are free
//   half the margin             | a new replica must leave this much, since
//                               | redundancy matters more than balance
//
// Values and pure functions. Sizes are bytes on disk, after compression.
#ifndef KV739_SERVER_MEMBERSHIP_DISK_SPACE_H_
#define KV739_SERVER_MEMBERSHIP_DISK_SPACE_H_

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::server {

// Larger figures are cut to this, so that no sum overflows.
inline constexpr uint64_t kMaxSpaceBytes = uint64_t{1} << 48;
inline int64_t BoundedBytes(uint64_t bytes) {
  return static_cast<int64_t>(std::min(bytes, kMaxSpaceBytes));
}

struct ServerSpace {
  int64_t free = 0;  // above the reserve
  int64_t reserve = 0;
  int64_t data = 0;  // of all its replicas
};

// Bytes of slots that the server can receive, allowing for their copy in the
// WAL. Negative if it cannot receive even an empty slot. `cautious` doubles the
// headroom.
int64_t SlotCapacity(const ServerSpace& server, bool cautious = false);
// Bytes of new replicas that it can receive; may be negative.
int64_t ReplicaCapacity(const ServerSpace& server);
bool IsShort(const ServerSpace& server);
// Bytes that a short server is to give away; not positive once it has.
int64_t ExcessBytes(const ServerSpace& server);

// For people: "12.5 MiB".
std::string DescribeBytes(int64_t bytes);

// What the servers have reported. What is missing is unknown, and no obstacle.
struct ClusterSpace {
  struct Server {
    ServerSpace disk;
    absl::flat_hash_map<raft::GroupId, int64_t> replicas;
    int64_t unreported = 0;  // slots that have arrived since its report
    uint64_t shortages = 0;  // reports in which it was short
    bool recently_short = false;
  };
  absl::flat_hash_map<raft::NodeId, Server> servers;
  absl::flat_hash_map<raft::GroupId, int64_t> groups;  // one replica of each
  std::vector<int64_t> slots = std::vector<int64_t>(kv::kSlotCount);

  int64_t BytesOf(absl::Span<const kv::Slot> some) const;
  // For people: "h:1 has 3.0 MiB free above its reserve".
  std::string DescribeFree(const kv::ClusterMap& map, raft::NodeId node) const;
};

// The reported space, less what the map has already promised: open moves, and
// replicas that servers are yet to receive.
class SpaceBudget {
 public:
  static constexpr int64_t kUnlimited = std::numeric_limits<int64_t>::max();
  struct Capacity {
    int64_t bytes = kUnlimited;  // as SlotCapacity()
    raft::NodeId server;         // that sets this limit
    int64_t before_promises = kUnlimited;
  };

  SpaceBudget() = default;
  SpaceBudget(const kv::ClusterMap& map, ClusterSpace space);

  // Of the group's members and target members, the one that can receive least.
  // `cautious` applies to those that were recently short.
  Capacity CapacityOf(const kv::GroupInfo& group, bool cautious) const;
  // Whether the server can receive one more replica, of this group.
  bool ReplicaFits(raft::GroupId group, raft::NodeId node) const;
  // The same, and promises the space if so.
  bool ReserveReplica(raft::GroupId group, raft::NodeId node);
  int64_t Promised(raft::NodeId node) const;
  const ClusterSpace& space() const { return space_; }

 private:
  ClusterSpace space_;
  absl::flat_hash_map<raft::NodeId, int64_t> promised_;
};

// OK, or FAILED_PRECONDITION with the figures if what `after` adds to `before`
// does not fit: new moves, new members in `target` or `planned`, or groups that
// start to drain. All draining groups count together, and groups with less
// space take less of their data.
absl::Status CheckSpace(const kv::ClusterMap& before,
                        const kv::ClusterMap& after, const ClusterSpace& space);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_DISK_SPACE_H_
