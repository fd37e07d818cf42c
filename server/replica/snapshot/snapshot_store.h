// The snapshots that a node sends: views of its groups, kept while streams read
// them and for a while after, so that a stream that broke finds its own again.
//
// A view keeps alive in the store what has been overwritten since, so their
// number is bounded: one that nobody reads makes room for a new one, and when
// all are read, whoever wants one comes again later.
//
// The last chunk leaves with a checksum of what all of them must come to: a
// walk over the view of its own, and, where the view was taken behind an audit
// entry (server/replica/audit/audit.h), the comparison with the other replicas.
// It is held back for that comparison, but not for longer than kComparedNanos
// after our own hash and as long as that took. For a large state all this takes
// minutes. So the walk goes in steps, and the chunk before is sent again now
// and then: receivers pass over it, and nobody takes the transfer for dead.
//
// Threads: any; blocks for the disk, but in the methods for loops. Cursors may
// outlive it, the engine must outlive them.
#ifndef KV739_SERVER_SNAPSHOT_STORE_H_
#define KV739_SERVER_SNAPSHOT_STORE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/apply/state_machine.h"
#include "kv/store/engine.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/replica/snapshot/snapshot_exchange.h"
#include "server/replica/stats.h"

namespace kv739::server {

inline constexpr size_t kMaxKeptSnapshots = 8;  // of a node
inline constexpr uint64_t kKeptIdleNanos = 60'000'000'000;
inline constexpr uint64_t kComparedNanos = 5'000'000'000;
inline constexpr uint64_t kSignOfLifeNanos = 20'000'000'000;
inline constexpr uint64_t kChecksumStepBytes = 8 << 20;

// When a transfer that last moved at `moved` is given up. The longer it has
// taken, the more would be lost, and the longer its installation takes.
inline uint64_t TransferDeadline(uint64_t began, uint64_t moved,
                                 uint64_t patience) {
  return moved + patience + (moved > began ? moved - began : 0) / 8;
}

// One snapshot for one peer, over all its streams.
struct OutgoingSnapshot {
  raft::GroupId group;
  raft::NodeId peer;
  SnapshotInfo info;
  uint64_t begin_nanos = 0;
  std::atomic<uint64_t> active_nanos{0};  // when something last moved
  std::atomic<uint64_t> bytes{0};
  std::atomic<uint64_t> keys{0};
  std::atomic<int> streams{0};
  std::atomic<bool> complete{false};   // all chunks have been read
  std::atomic<bool> installed{false};  // the peer no longer needs it
};

class SnapshotStore : public SnapshotProvider {
 public:
  // Called when a state cannot be read, by the thread that reads it.
  using OnDamage = std::function<void(raft::GroupId, const absl::Status&)>;

  // All outlive it.
  SnapshotStore(kv::Engine* engine, Clock* clock, OnDamage on_damage);
  ~SnapshotStore() override;

  // A snapshot for this peer at or beyond `at_least`: one that is kept, or a
  // new one. RESOURCE_EXHAUSTED when there are too many.
  // `audited`: the state behind an audit entry, to be made one of; or null.
  absl::StatusOr<std::shared_ptr<OutgoingSnapshot>> Prepare(
      raft::GroupId group, raft::NodeId peer, raft::Index at_least,
      std::shared_ptr<const kv::View> audited);

  absl::StatusOr<std::unique_ptr<SnapshotCursor>> OpenSnapshot(
      raft::NodeId to, const SnapshotRequest& request) override;

  // ---- for loops: these do not block ----

  // Whether this replica is whole, and may be copied. At first none is.
  void SetServing(raft::GroupId group, bool serving);
  bool Keeps(raft::GroupId group, raft::LogPosition position) const;
  // One that Prepare() would take without making another.
  bool KeepsFrom(raft::GroupId group, raft::Index at_least) const;
  std::vector<std::shared_ptr<OutgoingSnapshot>> Outgoing(
      raft::GroupId group) const;
  // Drops a snapshot, and ends the streams that read it.
  void Withdraw(raft::GroupId group, raft::LogPosition position);
  // What the audit at this position has found of our own state: its hash; then,
  // once the replicas were compared, whether it may be sent.
  void Hashed(raft::GroupId group, raft::LogPosition position,
              const kv::StateMachine::StateHash& hash);
  void Compared(raft::GroupId group, raft::LogPosition position, bool right);
  // This server no longer leads the group, so its audits will never finish. The
  // snapshots that wait for one are verified by a second pass only.
  void StopComparing(raft::GroupId group);
  // Drops the snapshots that all their receivers have installed, and those that
  // nobody has read for kKeptIdleNanos.
  // On a full disk also those that receivers keep requesting without fetching
  // them, since a view keeps deleted data on the disk.
  void Expire(bool disk_full = false);
  // Adds what is being sent of the group, and what has been.
  void AddStats(raft::GroupId group, ReplicaStats* stats) const;

 private:
  class Impl;
  class Cursor;
  const std::shared_ptr<Impl> impl_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SNAPSHOT_STORE_H_
