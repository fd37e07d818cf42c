// A leader's snapshots for its followers: which it has offered to whom. An
// offer is repeated until the follower has it, and withdrawn when the follower
// does not fetch, so that the core asks again, with a newer one.
//
// A new view is taken right behind an audit entry, so that the other replicas
// can say whether it is right (server/replica/snapshot/snapshot_store.h). It is
// taken without one after kAuditNanos, or at once if that entry cannot be
// committed without a follower that waits for a snapshot.
//
// The offer to a member that is too slow waits for the end of its pause, unless
// nothing can be committed without it.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_SNAPSHOT_OFFERS_H_
#define KV739_SERVER_SNAPSHOT_OFFERS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "raft/core.h"
#include "raft/types.h"
#include "server/replica/snapshot/slow_members.h"
#include "server/replica/snapshot/snapshot_context.h"
#include "server/replica/snapshot/snapshot_store.h"
#include "server/replica/write_queue.h"

namespace kv739::server {

// An offer that nobody has fetched anything of for so long is withdrawn.
inline constexpr uint64_t kUnfetchedNanos = 30'000'000'000;
inline constexpr uint64_t kAuditNanos = 10'000'000'000;
inline constexpr uint64_t kRepeatOfferNanos = 1'000'000'000;
// The leader's log is kept for a snapshot as long as its chunks flow, which is
// when the last one is younger than this.
inline constexpr uint64_t kFlowingNanos = 10'000'000'000;

class SnapshotOffers {
 public:
  SnapshotOffers(const SnapshotContext* context, raft::GroupId group,
                 SlowMembers* slow)
      : context_(context), group_(group), slow_(*slow) {}

  // Ready::needs_snapshot.
  void Need(raft::NodeId peer);
  // At every tick. True when an audit is to begin.
  bool Tick(uint64_t now, uint64_t heartbeat_ticks, raft::Core* core,
            Turn& turn);
  // An audit entry was applied just now.
  void OnAudit(const raft::Core& core);
  // Not the leader any more, or in another term.
  void Clear() { offers_.clear(); }
  bool empty() const { return offers_.empty(); }

 private:
  struct Offer {
    uint64_t id = 0;
    uint64_t since = 0;   // a view is wanted; 0: it was not looked at yet
    bool made = false;    // it is, or is being made
    bool paused = false;  // it is not to be made yet
    std::shared_ptr<OutgoingSnapshot> snapshot;  // null while it is made
    absl::Status failed;                         // or could not be
    uint64_t repeat_at = 0;
  };
  void Make(raft::NodeId peer, Offer* offer, const raft::Core& core,
            std::shared_ptr<const kv::View> audited) const;
  // The least that is of use to the peer.
  static raft::Index AtLeast(raft::NodeId peer, const raft::Core& core);
  void Announce(raft::NodeId peer, Offer* offer, uint64_t now,
                const raft::Core& core, Turn& turn) const;

  const SnapshotContext* const context_;
  const raft::GroupId group_;
  SlowMembers& slow_;
  std::map<raft::NodeId, Offer> offers_;
};

// Keeps the log for the receivers until they have caught up. If it would
// outgrow its budget, it holds writes for less than a quarter of the time
// (docs/internals/repair.md, "Catching up").
class HeldLog final : public WriteGate {
 public:
  HeldLog(const ReplicaContext* replica, WriteQueue* writes, SlowMembers* slow)
      : replica_(*replica), writes_(*writes), slow_(*slow) {}

  void Tick(uint64_t now);
  // The entries after this index are needed; 0: none are.
  raft::Index index() const { return index_; }
  // A receiver is on its way, and a new leader would not keep its log for it.
  bool in_use() const { return in_use_; }

  bool Intercept(Operation* write) override;
  bool Release(bool all) override;

 private:
  struct Receiver {
    raft::Index match;
    uint64_t moved_at = 0;
    // It is close once it reaches `goal` within an election timeout.
    raft::Index goal;
    uint64_t goal_tick = 0;
    bool close = false;
  };

  // False: the receiver needs the log no longer, or cannot have it.
  bool Follow(const OutgoingSnapshot& snapshot, Receiver* receiver,
              uint64_t now);
  // The bytes by which the log may still grow; negative beyond its budget.
  double BytesLeft(const SnapshotInfo& snapshot) const;
  // A period begins with a hold if the writers exceeded `rate_` in the last
  // one.
  void BeginPeriod(uint64_t now);
  bool Holds(uint64_t now) const;

  const ReplicaContext& replica_;
  WriteQueue& writes_;
  SlowMembers& slow_;
  std::map<std::shared_ptr<OutgoingSnapshot>, Receiver> receivers_;
  raft::Index index_;
  bool in_use_ = false;
  double rate_ = 0;  // in bytes per second; 0: no limit
  uint64_t period_began_ = 0;
  uint64_t period_bytes_ = 0;  // of the writes that have arrived since then
  uint64_t hold_ends_ = 0;
  std::vector<Operation> held_;
  bool warned_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SNAPSHOT_OFFERS_H_
