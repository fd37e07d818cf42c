// The members that have failed to catch up after a snapshot, as their leader
// sees them (docs/internals/repair.md, "Members that are too slow").
//
// Threads: one caller at a time. Time: nanoseconds of a monotonic clock.
#ifndef KV739_SERVER_REPLICA_SNAPSHOT_SLOW_MEMBERS_H_
#define KV739_SERVER_REPLICA_SNAPSHOT_SLOW_MEMBERS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "raft/core.h"
#include "raft/types.h"

namespace kv739::server {

class SlowMembers {
 public:
  static constexpr uint64_t kFirstPauseNanos = 5'000'000'000;
  static constexpr uint64_t kLongestPauseNanos = 160'000'000'000;
  // A member that is silent for this long is down, and may return repaired.
  static constexpr uint64_t kDownMillis = 10'000;

  // The member has lost the log after its snapshot at this index. Each snapshot
  // counts once: false if this one has been noted before.
  bool NoteFailure(raft::NodeId member, raft::Index snapshot, uint64_t now);
  // Forgets the members that have caught up, are down or have left, and all of
  // them if `core` is not a leader's.
  void Update(const raft::CoreStatus& core, uint64_t tick_ms);

  bool empty() const { return members_.empty(); }
  std::vector<raft::NodeId> Ids() const;
  // Whether the member's next snapshot has to wait.
  bool IsPaused(raft::NodeId member, uint64_t now) const;
  // The time since the member's first failure; 0 before its second one.
  uint64_t FailingNanos(raft::NodeId member, uint64_t now) const;

 private:
  struct Member {
    uint64_t first_failure = 0;
    uint64_t last_failure = 0;
    raft::Index snapshot;  // of the last failure
    uint64_t pause = 0;    // after it
  };

  std::map<raft::NodeId, Member> members_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SNAPSHOT_SLOW_MEMBERS_H_
