#include "server/replica/snapshot/snapshot_receiver.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/replica/snapshot/snapshot_space.h"

namespace kv739::server {
namespace {

// What does not go in after so many tries is fetched anew.
constexpr uint64_t kMaxCommitFailures = 10;

}  // namespace

// ---- what has arrived ----

absl::Status IncomingSnapshot::Begin(const SnapshotInfo& info) {
  const std::lock_guard lock(mutex_);
  if (closed_) return absl::CancelledError("the snapshot is no longer needed");
  total_bytes.store(info.bytes);
  total_keys.store(info.keys);
  if (writer_ != nullptr && position_ == info.meta.position) {
    return absl::OkStatus();
  }
  writer_.reset();  // before the next one: there is one writer of a group
  bytes.store(0);
  keys.store(0);
  if (space_ != nullptr) {
    absl::Status fits = space_->Admit(group_, info.bytes);
    lacks_space.store(!fits.ok());
    if (!fits.ok()) return fits;
  }
  auto writer = kv::SnapshotWriter::Create(engine_, group_, dir_);
  if (!writer.ok()) return writer.status();
  writer_ = *std::move(writer);
  position_ = info.meta.position;
  return absl::OkStatus();
}

absl::Status IncomingSnapshot::Add(absl::string_view chunk) {
  const std::lock_guard lock(mutex_);
  if (closed_) return absl::CancelledError("the snapshot is no longer needed");
  if (writer_ == nullptr) {
    return absl::FailedPreconditionError(
        "received a chunk before the snapshot header");
  }
  absl::Status status =
      space_ == nullptr ? absl::OkStatus() : space_->MayContinue(group_);
  const uint64_t before = writer_->next_chunk();
  if (status.ok()) status = writer_->Add(chunk);
  if (space_ != nullptr && absl::IsResourceExhausted(status)) {
    lacks_space.store(true);
    writer_.reset();
    space_->Release(group_);
    return status;
  }
  bytes.fetch_add(chunk.size());
  all_bytes.fetch_add(chunk.size());
  if (status.ok() && writer_->position() != position_) {
    status = absl::FailedPreconditionError("chunk of another snapshot");
  }
  keys.store(writer_->received().records);
  if (status.ok() && writer_->next_chunk() > before) moves.fetch_add(1);
  return status;
}

void IncomingSnapshot::Expect(const kv::SnapshotChecksum& checksum) {
  const std::lock_guard lock(mutex_);
  if (writer_ != nullptr) writer_->Expect(checksum);
}

absl::Status IncomingSnapshot::Commit(bool may_go_back) {
  const std::lock_guard lock(mutex_);
  if (closed_ || writer_ == nullptr) {
    return absl::CancelledError("the snapshot is no longer needed");
  }
  return writer_->Commit(may_go_back);
}

void IncomingSnapshot::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  writer_.reset();
  if (space_ != nullptr) space_->Release(group_);
}

bool IncomingSnapshot::Continue(raft::LogPosition position,
                                SnapshotRequest* request) const {
  const std::lock_guard lock(mutex_);
  if (writer_ == nullptr || (position.index && position != position_)) {
    return false;
  }
  request->position = position_;
  request->next_chunk = writer_->next_chunk();
  request->last_key = writer_->last_key();
  return true;
}

bool IncomingSnapshot::complete() const {
  const std::lock_guard lock(mutex_);
  return writer_ != nullptr && writer_->complete();
}

raft::LogPosition IncomingSnapshot::position() const {
  const std::lock_guard lock(mutex_);
  return position_;
}

// ---- one stream ----

class SnapshotReceiver::Sink : public SnapshotSink {
 public:
  Sink(std::shared_ptr<IncomingSnapshot> incoming, raft::GroupId group,
       raft::LogPosition wanted, uint64_t stream,
       std::function<void(raft::GroupId, ReplicaCall)> post)
      : incoming_(std::move(incoming)),
        group_(group),
        wanted_(wanted),
        stream_(stream),
        post_(std::move(post)) {}

  absl::Status OnInfo(const SnapshotInfo& info) override {
    if (wanted_.index && info.meta.position != wanted_) {
      return absl::InvalidArgumentError(absl::StrCat(
          "received the snapshot at index ", info.meta.position.index.value(),
          ", but requested index ", wanted_.index.value()));
    }
    return incoming_->Begin(info);
  }
  absl::Status OnChunk(absl::string_view chunk) override {
    return incoming_->Add(chunk);
  }
  void OnChecksum(const kv::SnapshotChecksum& checksum) override {
    incoming_->Expect(checksum);
  }
  void OnEnd(const absl::Status& status) override {
    post_(group_, [stream = stream_, status](Replica& replica, Turn& turn) {
      replica.snapshots().receiver().Ended(stream, status, turn.now_nanos);
    });
  }

 private:
  const std::shared_ptr<IncomingSnapshot> incoming_;
  const raft::GroupId group_;
  const raft::LogPosition wanted_;  // none: any
  const uint64_t stream_;
  const std::function<void(raft::GroupId, ReplicaCall)> post_;
};

// ---- the replica's side ----

SnapshotReceiver::SnapshotReceiver(const SnapshotContext* context,
                                   raft::GroupId group)
    : context_(context), group_(group) {}

SnapshotReceiver::~SnapshotReceiver() { Drop(); }

raft::LogPosition SnapshotReceiver::position() const {
  if (incoming_ == nullptr) return raft::LogPosition();
  if (wanted_.position.index) return wanted_.position;
  return sink_ == nullptr ? incoming_->position() : raft::LogPosition();
}

void SnapshotReceiver::Offer(raft::NodeId from, const raft::SnapshotMeta& meta,
                             uint64_t now) {
  if (context_->fetcher == nullptr) return;
  if (incoming_ != nullptr && incoming_->lacks_space.load()) {
    return OfferNewest(from, now);
  }
  latest_ = Offered{from, meta.position};
  if (state_ == State::kIdle) return Begin(now);
  if (state_ == State::kComplete) return;
  // Thrown away, and the pause before the next one is not over.
  if (incoming_ == nullptr) return;
  if (meta.position == wanted_.position) {
    wanted_.from = from;
    return;
  }
  if (!Stalled(now)) return;
  if (state_ == State::kPausing) return Begin(now);
  if (std::exchange(replace_, true)) return;
  context_->fetcher->Cancel(sink_.get());
}

void SnapshotReceiver::OfferNewest(raft::NodeId from, uint64_t now) {
  if (context_->fetcher == nullptr) return;
  latest_ = Offered{from, raft::LogPosition()};
  if (state_ == State::kIdle) return Begin(now);
  if (state_ == State::kPausing) wanted_.from = from;
}

void SnapshotReceiver::Begin(uint64_t now) {
  wanted_ = *latest_;
  replace_ = false;
  failures_ = 0;
  pause_ = kFirstPauseNanos;
  begun_at_ = now;
  if (incoming_ == nullptr) {
    incoming_ = std::make_shared<IncomingSnapshot>(
        context_->engine, group_, context_->install_dir, context_->space);
  }
  LogInfo(EventType::kSnapshot, group_, ": fetching a snapshot at index ",
          wanted_.position.index.value(), " from ", wanted_.from);
  OpenStream(now);
}

void SnapshotReceiver::OpenStream(uint64_t now) {
  SnapshotRequest request;
  request.group = group_;
  request.position = wanted_.position;
  // For "the newest" the one that has begun counts until it is thrown away.
  if (incoming_->Continue(wanted_.position, &request)) {
    KV739_PROBE(server_snapshot_transfer_resumes);
    wanted_.position = request.position;
  }
  state_ = State::kFetching;
  blocked_by_old_copy_ = false;
  moves_ = incoming_->moves.load();
  moved_at_ = now;
  sender_ = wanted_.from;
  stream_ = NewId();
  sink_ = std::make_shared<Sink>(incoming_, group_, wanted_.position, stream_,
                                 context_->post);
  context_->fetcher->Fetch(wanted_.from, std::move(request), sink_);
}

bool SnapshotReceiver::Stalled(uint64_t now) {
  if (const uint64_t moves = incoming_->moves.load(); moves != moves_) {
    moves_ = moves;
    moved_at_ = now;
  }
  return failures_ > 0 || now - moved_at_ >= kStalledNanos;
}

void SnapshotReceiver::Ended(uint64_t stream, const absl::Status& status,
                             uint64_t now) {
  if (sink_ == nullptr || stream_ != stream) return;
  sink_.reset();
  if (incoming_->complete()) {
    state_ = State::kComplete;
    resume_at_ = 0;
    return;
  }
  ++counts_.failures;
  if (incoming_->lacks_space.load() && absl::IsResourceExhausted(status)) {
    no_space_ = std::string(status.message());
    // Only a newer one can be smaller, and the sender then drops this one.
    wanted_.position = {};
    const bool fits_instead =
        context_->space->FitsInstead(group_, incoming_->total_bytes.load());
    if (fits_instead && !blocked_since_) blocked_since_ = now;
    blocked_by_old_copy_ =
        fits_instead && now - *blocked_since_ >= kOldCopyPatienceNanos;
  }
  const bool moved = incoming_->moves.load() != moves_;
  LogInfo(EventType::kSnapshot, group_,
          ": the transfer of the snapshot at index ", position().index.value(),
          " ended: ", status.ToString());
  if (std::exchange(replace_, false)) return Begin(now);
  if (moved) {
    failures_ = 0;
    pause_ = kFirstPauseNanos;
  } else {
    ++failures_;
  }
  // The same again brings the same end: whatever is offered then is begun anew.
  const bool anew = absl::IsNotFound(status) ||
                    absl::IsFailedPrecondition(status) ||
                    absl::IsInvalidArgument(status);
  if (anew) {
    KV739_PROBE(server_snapshot_transfer_starts_over);
    Discard();
    latest_.reset();
  }
  Pause(now);
}

void SnapshotReceiver::Pause(uint64_t now) {
  state_ = State::kPausing;
  resume_at_ = now + pause_;
  pause_ = std::min(2 * pause_, kLongestPauseNanos);
}

void SnapshotReceiver::Tick(uint64_t now) {
  if (state_ != State::kPausing || now < resume_at_) return;
  if (incoming_ == nullptr) {  // thrown away: the next offer begins
    state_ = State::kIdle;
    return;
  }
  OpenStream(now);
}

void SnapshotReceiver::WatchDisk(bool is_full) {
  const bool was_full = std::exchange(disk_was_full_, is_full);
  if (is_full) return;
  if (state_ == State::kIdle) blocked_since_.reset();
  if (state_ == State::kPausing && was_full &&
      !KV739_PLANTED(D7_snapshot_pause_outlasts_a_full_disk)) {
    resume_at_ = 0;
    pause_ = kFirstPauseNanos;
  }
}

void SnapshotReceiver::WatchSender(const NodePulse& nodes, uint64_t now) {
  if (state_ != State::kFetching || replace_ || !latest_ ||
      latest_->from == sender_ || !nodes.IsSilent(sender_) ||
      KV739_PLANTED(S8_receiver_waits_for_a_lost_sender)) {
    return;
  }
  if (!Stalled(now) && now - moved_at_ < kSenderLostNanos) return;
  replace_ = true;
  context_->fetcher->Cancel(sink_.get());
}

// Files go in the background, before anything that is asked of it later.
void SnapshotReceiver::Discard() {
  if (incoming_ == nullptr) return;
  counts_.bytes += incoming_->all_bytes.load();
  context_->background->Run(
      [incoming = std::move(incoming_)] { incoming->Close(); });
  incoming_ = nullptr;
}

void SnapshotReceiver::Drop() {
  blocked_by_old_copy_ = false;
  if (state_ == State::kIdle) return;
  if (sink_ != nullptr) context_->fetcher->Cancel(sink_.get());
  sink_.reset();
  latest_.reset();
  replace_ = false;
  Discard();
  state_ = State::kIdle;
}

void SnapshotReceiver::Retry(uint64_t now) {
  ++counts_.failures;
  if (++failures_ > kMaxCommitFailures) return Drop();
  resume_at_ = now + pause_;
  pause_ = std::min(2 * pause_, kLongestPauseNanos);
}

void SnapshotReceiver::Done(uint64_t now) {
  ++counts_.done;
  counts_.nanos += now - begun_at_;
  blocked_since_.reset();
  Drop();
}

void SnapshotReceiver::AddStats(uint64_t now, ReplicaStats* stats) const {
  stats->received = counts_;
  if (incoming_ == nullptr) return;
  if (stats->fault.empty() && incoming_->lacks_space.load()) {
    stats->fault = no_space_;
  }
  stats->received.bytes += incoming_->all_bytes.load();
  SnapshotTransferStats transfer;
  transfer.peer = wanted_.from;
  transfer.index = wanted_.position.index;
  transfer.bytes = incoming_->bytes.load();
  transfer.keys = incoming_->keys.load();
  transfer.total_bytes = incoming_->total_bytes.load();
  transfer.total_keys = incoming_->total_keys.load();
  transfer.nanos = now > begun_at_ ? now - begun_at_ : 0;
  stats->receiving = transfer;
}

}  // namespace kv739::server
