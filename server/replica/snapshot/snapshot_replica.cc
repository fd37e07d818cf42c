#include "server/replica/snapshot/snapshot_replica.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"

namespace kv739::server {
namespace {

// How often views that nobody reads are looked for.
constexpr uint64_t kExpireNanos = 1'000'000'000;

}  // namespace

ReplicaSnapshots::ReplicaSnapshots(const SnapshotContext* context,
                                   Replica* replica)
    : context_(context),
      replica_(replica),
      compaction_(context, replica->group_, replica->machine_->applied().index),
      offers_(context, replica->group_, &slow_),
      held_log_(&replica->context_, &replica->writes_, &slow_),
      receiver_(context, replica->group_) {
  context_->store->SetServing(replica->group_, !replica->vacant());
}

ReplicaSnapshots::~ReplicaSnapshots() { Stop(); }

void ReplicaSnapshots::Stop() {
  context_->store->SetServing(replica_->group_, false);
  offers_.Clear();
  receiver_.Drop();
}

// ---- a turn ----

absl::Status ReplicaSnapshots::Advance(Turn& turn) {
  if (std::exchange(ticked_, false)) Tick(turn);
  if (!failure_.ok()) return failure_;
  raft::Core* core = replica_->core_.get();
  compaction_.Cut(turn.now_nanos, held_log_.index(),
                  replica_->context_.loop->directory->rooms(), core, turn);
  // One of a later term than ours (its leader was elected anew, and we have not
  // heard) waits until we are there: our log never has a term above our own.
  if (state_ == State::kNormal && receiver_.ready(turn.now_nanos) &&
      receiver_.position().term <= core->term()) {
    state_ = State::kWaiting;
    barrier_ = submitted_;
  }
  if (state_ == State::kWaiting &&
      (persisted_ >= barrier_ ||
       KV739_PLANTED(S3_installed_beside_log_writes))) {
    StartCommit();
  }
  return absl::OkStatus();
}

void ReplicaSnapshots::Tick(Turn& turn) {
  raft::Core* core = replica_->core_.get();
  const uint64_t now = turn.now_nanos;
  receiver_.WatchDisk(turn.disk_low);
  if (receiver_.blocked_by_old_copy()) DiscardOldCopy();
  if (discarding_) return;
  if (!fault_.out) compaction_.Tick(now, *core, turn.disk_low);
  if (!slow_.empty()) {
    slow_.Update(core->Status(), replica_->options_.keeper.tick_ms);
  }
  if (offers_.Tick(now, replica_->options_.raft.heartbeat_ticks, core, turn)) {
    audit_wanted_ = true;
  }
  held_log_.Tick(now);
  receiver_.Tick(now);
  if (now - expired_at_ >= kExpireNanos) {
    expired_at_ = now;
    context_->store->Expire(turn.disk_low);
  }
  TickFault(turn);
  if (!fault_.out && state_ == State::kNormal && !StillWanted()) {
    receiver_.Drop();
  }
}

// The log may have got us there meanwhile.
bool ReplicaSnapshots::StillWanted() const {
  if (receiver_.state() == SnapshotReceiver::State::kIdle) return true;
  const raft::LogPosition position = receiver_.position();
  const raft::Core& core = *replica_->core_;
  return !position.index ||
         position.index > (fault_.kind == Fault::Kind::kStalled
                               ? core.applied()
                               : core.commit());
}

void ReplicaSnapshots::OnReady(const raft::Ready& ready, Turn& turn) {
  if (!ready.persist.empty() || !ready.send_after_persist.empty()) {
    ++submitted_;
  }
  if (ready.soft_state) {
    if (soft_.term != ready.soft_state->term ||
        ready.soft_state->role != raft::Role::kLeader) {
      offers_.Clear();
      if (soft_.role == raft::Role::kLeader) {
        context_->store->StopComparing(replica_->group_);
      }
    }
    soft_ = *ready.soft_state;
  }
  const raft::Core& core = *replica_->core_;
  for (raft::NodeId peer : ready.needs_snapshot) offers_.Need(peer);
  if (ready.wants_snapshot && core.leader()) {
    receiver_.Offer(core.leader(), *ready.wants_snapshot, turn.now_nanos);
  }
}

// ---- a snapshot is put in place ----

// Applying has stopped, and all that the core had handed to the log is there.
void ReplicaSnapshots::StartCommit() {
  const raft::Index index = receiver_.position().index;
  const raft::Index applied = replica_->machine_->applied().index;
  if (!IsUseful()) {
    state_ = State::kNormal;
    LogInfo(EventType::kSnapshot, replica_->group_,
            ": discarding the snapshot at index ", index.value(),
            ": this replica has already applied index ", applied.value());
    receiver_.Drop();
    return;
  }
  state_ = State::kCommitting;
  replica_->machine_->ExpectReload();
  const uint64_t number = ++commit_;
  context_->background->Run([context = *context_, group = replica_->group_,
                             incoming = receiver_.incoming(), number,
                             may_go_back = log_is_replaced()] {
    if (!context.gate->Enter()) return;
    absl::Status status = incoming->Commit(may_go_back);
    context.post(group, [number, status](Replica& replica, Turn& after) {
      ReplicaSnapshots& self = replica.snapshots();
      if (self.state_ != State::kCommitting || self.commit_ != number) return;
      self.OnCommitted(status, after);
    });
    context.gate->Leave();
  });
}

void ReplicaSnapshots::OnCommitted(absl::Status status, Turn& turn) {
  state_ = State::kNormal;
  if (!status.ok()) {
    LogWarn(EventType::kSnapshot, replica_->group_,
            ": cannot install a snapshot: ", status.ToString());
    if (absl::IsFailedPrecondition(status)) return receiver_.Drop();
    // Which of the two states the disk has, the next start will show. A full
    // disk has room again some time.
    const absl::Status error = context_->engine->background_error();
    if (!absl::IsResourceExhausted(error)) failure_ = error;
    return receiver_.Retry(turn.now_nanos);
  }
  failure_ = Switch(receiver_.position(), turn);
  if (failure_.ok()) receiver_.Done(turn.now_nanos);
}

// The engine holds the snapshot, durably. Nothing goes back from here.
absl::Status ReplicaSnapshots::Switch(raft::LogPosition position, Turn& turn) {
  Replica& replica = *replica_;
  absl::Status status = replica.machine_->Reload();
  if (!status.ok()) return status;
  if (replica.machine_->applied() != position) {
    return absl::InternalError(absl::StrCat(
        "group ", replica.group_.value(), ": a snapshot at index ",
        position.index.value(), " left the state machine at index ",
        replica.machine_->applied().index.value()));
  }
  if (fault_.kind == Fault::Kind::kAstray) {
    status = BeginAnew(position, turn);
    if (!status.ok()) return status;
  } else if (position.index > replica.core_->applied()) {
    replica.core_->SnapshotInstalled(
        {position, replica.machine_->configuration()});
  }
  while (!replica.unapplied_.empty() &&
         replica.unapplied_.front().index <= position.index) {
    replica.unapplied_bytes_ -= replica.unapplied_.front().data->size();
    replica.unapplied_.pop_front();
  }
  replica.apply_damaged_ = false;
  replica.writes_.FailUpTo(position.index, turn);
  replica.writes_.ObserveVersions();
  replica.TellDirectory();
  compaction_.Installed(position.index);
  if (fault_.out) {
    LogInfo(EventType::kSnapshot, replica.group_, ": rebuilt at index ",
            position.index.value());
    ReturnToService();
    fault_ = Fault();
  } else {
    LogInfo(EventType::kSnapshot, replica.group_,
            ": installed a snapshot at index ", position.index.value());
  }
  context_->store->SetServing(replica.group_, true);
  return absl::OkStatus();
}

void ReplicaSnapshots::AddStats(ReplicaStats* stats) const {
  stats->snapshot_index = compaction_.durable();
  stats->compactions = compaction_.compactions();
  stats->too_slow = slow_.Ids();
  stats->fault = fault_.what;
  stats->out_of_service = fault_.out;
  receiver_.AddStats(expired_at_, stats);
  context_->store->AddStats(replica_->group_, stats);
}

}  // namespace kv739::server
