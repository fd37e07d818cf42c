// A replica's way to another replica's state: it fetches what its leader
// offers, one snapshot at a time, goes on where a stream broke, and begins
// anew where that is not possible. What arrives is built beside the old state;
// putting it in place is the replica's
// (server/replica/snapshot/snapshot_replica.h).
//
// A newer offer takes the place of the one that is being fetched only when that
// does not move: otherwise a group that is written to would never arrive.
//
//   idle -> fetching <-> pausing -> complete -> (commit) -> idle
//
// Owned by the replica, with the loop; what the stream's thread does is in
// IncomingSnapshot.
#ifndef KV739_SERVER_SNAPSHOT_RECEIVER_H_
#define KV739_SERVER_SNAPSHOT_RECEIVER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "kv/snapshot/snapshot.h"
#include "raft/configuration.h"
#include "raft/types.h"
#include "server/membership/node_pulse.h"
#include "server/replica/snapshot/snapshot_context.h"
#include "server/replica/snapshot/snapshot_exchange.h"
#include "server/replica/stats.h"

namespace kv739::server {

// Between two streams: doubled each time without a new chunk.
inline constexpr uint64_t kFirstPauseNanos = 200'000'000;
inline constexpr uint64_t kLongestPauseNanos = 10'000'000'000;
// A stream on which nothing came for so long does not move.
inline constexpr uint64_t kStalledNanos = 10'000'000'000;
// The same if its sender is silent and another leader offers a snapshot.
inline constexpr uint64_t kSenderLostNanos = 200'000'000;
// For so long a snapshot waits for disk space beside the old copy.
inline constexpr uint64_t kOldCopyPatienceNanos = 20'000'000'000;

// What has arrived, over all streams. The mutex is for Close() alone, which
// may come while a chunk is being written; else one thread at a time has it.
class IncomingSnapshot {
 public:
  IncomingSnapshot(kv::Engine* engine, raft::GroupId group, std::string dir,
                   std::shared_ptr<SnapshotSpace> space = nullptr)
      : engine_(engine),
        group_(group),
        dir_(std::move(dir)),
        space_(std::move(space)) {}

  // ---- the stream's thread; blocks for the disk ----
  // Keeps what is there when it is of this snapshot. Both return
  // RESOURCE_EXHAUSTED, and keep nothing, if the disk has no space for it.
  absl::Status Begin(const SnapshotInfo& info);
  absl::Status Add(absl::string_view chunk);
  void Expect(const kv::SnapshotChecksum& checksum);

  // ---- the background ----
  // `may_go_back`: as of kv::SnapshotWriter::Commit().
  absl::Status Commit(bool may_go_back);
  // Removes all of it; nothing is taken any more.
  void Close();

  // ---- while no stream is open ----
  // True when it is of this snapshot (of any, for none): then what the next
  // stream is to go on with is filled in.
  bool Continue(raft::LogPosition position, SnapshotRequest* request) const;
  bool complete() const;
  raft::LogPosition position() const;

  // ---- any thread ----
  std::atomic<uint64_t> bytes{0};      // of this snapshot, as they travelled
  std::atomic<uint64_t> all_bytes{0};  // and of those before it
  std::atomic<uint64_t> keys{0};
  std::atomic<uint64_t> total_bytes{0};
  std::atomic<uint64_t> total_keys{0};
  std::atomic<uint64_t> moves{0};        // chunks taken
  std::atomic<bool> lacks_space{false};  // why the last stream ended

 private:
  kv::Engine* const engine_;
  const raft::GroupId group_;
  const std::string dir_;
  const std::shared_ptr<SnapshotSpace> space_;
  mutable std::mutex mutex_;  // guards what follows
  std::unique_ptr<kv::SnapshotWriter> writer_;
  raft::LogPosition position_;
  bool closed_ = false;
};

class SnapshotReceiver {
 public:
  enum class State : uint8_t { kIdle, kFetching, kPausing, kComplete };

  SnapshotReceiver(const SnapshotContext* context, raft::GroupId group);
  ~SnapshotReceiver();

  // Ready::wants_snapshot, of the present leader.
  void Offer(raft::NodeId from, const raft::SnapshotMeta& meta, uint64_t now);
  // Whatever is newest there. Repeat it, like an offer, while it is wanted.
  void OfferNewest(raft::NodeId from, uint64_t now);
  // At every tick.
  void Tick(uint64_t now);
  // At every tick. Switches to a new leader's offer if the sender is
  // unreachable, without waiting for the stream to time out.
  void WatchSender(const NodePulse& nodes, uint64_t now);
  // Not needed any more, or of no use.
  void Drop();
  // It did not go in: again after a pause, or not at all.
  void Retry(uint64_t now);
  // Put in place.
  void Done(uint64_t now);

  State state() const { return state_; }
  // The snapshot fits on the disk only in place of the old copy, and one first
  // did so kOldCopyPatienceNanos ago. A few applied entries do not restart that
  // time, because a follower at its floor would creep behind for minutes.
  bool blocked_by_old_copy() const { return blocked_by_old_copy_; }
  // At every tick. That time restarts when the replica needs no snapshot and
  // the disk is not full. A pause ends when a full disk has room again.
  void WatchDisk(bool is_full);
  // All of it is here, and it is time to put it in place.
  bool ready(uint64_t now) const {
    return state_ == State::kComplete && now >= resume_at_;
  }
  // Of what is being fetched, or has been; none while that is not known.
  raft::LogPosition position() const;
  std::shared_ptr<IncomingSnapshot> incoming() const { return incoming_; }
  void AddStats(uint64_t now, ReplicaStats* stats) const;

 private:
  class Sink;
  struct Offered {
    raft::NodeId from;
    raft::LogPosition position;  // none: the newest
  };

  void Begin(uint64_t now);
  void OpenStream(uint64_t now);
  void Ended(uint64_t stream, const absl::Status& status, uint64_t now);
  void Pause(uint64_t now);
  void Discard();
  bool Stalled(uint64_t now);

  const SnapshotContext* const context_;
  const raft::GroupId group_;
  State state_ = State::kIdle;
  std::optional<Offered> latest_;
  Offered wanted_;                              // what is being fetched
  std::shared_ptr<IncomingSnapshot> incoming_;  // null when idle
  std::shared_ptr<SnapshotSink> sink_;          // of the open stream
  raft::NodeId sender_;                         // its other end
  uint64_t stream_ = 0;                         // its number
  bool replace_ = false;  // begin anew when the stream has ended
  uint64_t resume_at_ = 0;
  uint64_t pause_ = kFirstPauseNanos;
  uint64_t failures_ = 0;  // streams in a row that brought nothing
  uint64_t moves_ = 0;     // when last looked at
  uint64_t moved_at_ = 0;
  uint64_t begun_at_ = 0;
  SnapshotCounts counts_;
  std::optional<uint64_t> blocked_since_;
  bool blocked_by_old_copy_ = false;
  bool disk_was_full_ = false;  // at the last tick
  std::string no_space_;  // the error, while IncomingSnapshot::lacks_space
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SNAPSHOT_RECEIVER_H_
