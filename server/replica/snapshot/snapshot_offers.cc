#include "server/replica/snapshot/snapshot_offers.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/move/write_throttle.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/wal/log_index.h"

namespace kv739::server {
namespace {

// A new leader counts every peer as active for an election timeout. One that is
// reachable responds within this many heartbeats.
constexpr uint64_t kFirstResponseHeartbeats = 2;

// Whether an entry can be committed before any pending snapshot is installed.
bool CommitsWithoutSnapshots(const raft::CoreStatus& status,
                             uint64_t heartbeat_ticks) {
  const auto acknowledges = [&](raft::NodeId voter) {
    if (voter == status.soft.leader) return true;
    return std::any_of(status.peers.begin(), status.peers.end(),
                       [&](const raft::PeerProgress& peer) {
                         return peer.id == voter && peer.recently_active &&
                                !peer.needs_snapshot &&
                                (peer.match != raft::Index() ||
                                 peer.silent_ticks < kFirstResponseHeartbeats *
                                                         heartbeat_ticks);
                       });
  };
  const auto has_majority = [&](const std::vector<raft::NodeId>& voters) {
    const auto count = static_cast<size_t>(
        std::count_if(voters.begin(), voters.end(), acknowledges));
    return voters.empty() || 2 * count > voters.size();
  };
  return has_majority(status.configuration.voters) &&
         has_majority(status.configuration.outgoing);
}

// A receiver that has made no progress for so long slows no writer.
constexpr uint64_t kReceiverMovesNanos = 2'000'000'000;
// Writes are held for at most kHoldNanos of each period.
constexpr uint64_t kPacePeriodMillis = 500;
constexpr uint64_t kPacePeriodNanos = kPacePeriodMillis * 1'000'000;
constexpr uint64_t kHoldNanos = 120'000'000;

// How long the transfer takes in all, or how long ago it began if it is over.
double TransferSeconds(const OutgoingSnapshot& snapshot, uint64_t now) {
  const double seconds = std::max(
      1.0,
      static_cast<double>(now - std::min(now, snapshot.begin_nanos)) / 1e9);
  const double sent = static_cast<double>(snapshot.keys + 1) /
                      static_cast<double>(snapshot.info.keys + 1);
  // The first chunks say little about the rate.
  return snapshot.complete ? seconds : seconds / std::clamp(sent, 0.0625, 1.0);
}

void NoteTooSlow(const OutgoingSnapshot& snapshot, uint64_t now,
                 SlowMembers* slow) {
  if (slow->NoteFailure(snapshot.peer, snapshot.info.meta.position.index,
                        now)) {
    LogWarn(EventType::kSnapshot, snapshot.group, ": ", snapshot.peer,
            " is too slow to catch up with the writes; check its link and its "
            "disk");
  }
}

}  // namespace

void SnapshotOffers::Need(raft::NodeId peer) {
  Offer& offer = offers_[peer];
  offer = Offer();
  offer.id = NewId();
  offer.paused = !slow_.empty();  // until the next tick has looked at it
}

raft::Index SnapshotOffers::AtLeast(raft::NodeId peer, const raft::Core& core) {
  // Behind it our log goes on without a gap.
  return KV739_PLANTED(M6_snapshot_from_before_it_joined)
             ? core.log_start().index
             : std::max(core.log_start().index, core.MemberSince(peer));
}

void SnapshotOffers::OnAudit(const raft::Core& core) {
  std::shared_ptr<const kv::View> view;
  for (auto& [peer, offer] : offers_) {
    if (offer.made || offer.paused || core.applied() < AtLeast(peer, core))
      continue;
    if (view == nullptr) view = context_->engine->NewView();
    Make(peer, &offer, core, view);
  }
}

void SnapshotOffers::Make(raft::NodeId peer, Offer* offer,
                          const raft::Core& core,
                          std::shared_ptr<const kv::View> audited) const {
  offer->made = true;
  context_->background->Run([context = *context_, group = group_, peer,
                             id = offer->id, at_least = AtLeast(peer, core),
                             audited = std::move(audited)]() mutable {
    if (!context.gate->Enter()) return;
    auto made =
        context.store->Prepare(group, peer, at_least, std::move(audited));
    context.post(group, [peer, id, made](Replica& replica, Turn& turn) {
      if (absl::IsDataLoss(made.status())) {
        replica.snapshots().OnDamage(made.status().message(), turn);
      }
      auto& offers = replica.snapshots().offers().offers_;
      const auto it = offers.find(peer);
      if (it == offers.end() || it->second.id != id) return;
      if (made.ok()) {
        it->second.snapshot = *made;
      } else {
        it->second.failed = made.status();
      }
    });
    context.gate->Leave();
  });
}

void SnapshotOffers::Announce(raft::NodeId peer, Offer* offer, uint64_t now,
                              const raft::Core& core, Turn& turn) const {
  if (now < offer->repeat_at) return;
  offer->repeat_at = now + kRepeatOfferNanos;
  turn.outbox[peer].push_back(GroupMessage{
      group_, raft::InstallSnapshot{core.term(), offer->snapshot->info.meta}});
}

bool SnapshotOffers::Tick(uint64_t now, uint64_t heartbeat_ticks,
                          raft::Core* core, Turn& turn) {
  if (offers_.empty()) return false;
  bool audit = false;
  const raft::CoreStatus status = core->Status();
  const bool commits = CommitsWithoutSnapshots(status, heartbeat_ticks);
  const uint64_t audit_wait =
      commits || KV739_PLANTED(S8_snapshot_waits_for_its_receiver) ? kAuditNanos
                                                                   : 0;
  for (auto it = offers_.begin(); it != offers_.end();) {
    auto& [id, offer] = *it;
    const raft::NodeId node = id;
    const auto peer = std::find_if(status.peers.begin(), status.peers.end(),
                                   [&](const auto& p) { return p.id == node; });
    if (peer == status.peers.end()) {  // no member any more
      it = offers_.erase(it);
      continue;
    }
    if (!offer.failed.ok()) {
      LogWarn(EventType::kSnapshot, group_, ": cannot create a snapshot for ",
              node, ": ", offer.failed.ToString());
      core->SnapshotSent(node, raft::Index());
      it = offers_.erase(it);
      continue;
    }
    offer.paused = commits && slow_.IsPaused(node, now);
    if (!offer.made && !offer.paused) {
      const raft::Index at_least = AtLeast(node, *core);
      if (context_->store->KeepsFrom(group_, at_least) ||
          (offer.since > 0 && now - offer.since >= audit_wait &&
           core->applied() >= at_least)) {
        Make(node, &offer, *core, nullptr);
      } else if (offer.since == 0) {
        offer.since = now;
        audit = true;
      }
    }
    if (offer.snapshot == nullptr) {
      ++it;
      continue;
    }
    const raft::LogPosition position = offer.snapshot->info.meta.position;
    if (!peer->needs_snapshot || peer->match >= position.index) {
      core->SnapshotSent(node, std::min(peer->match, position.index));
      offer.snapshot->installed.store(true);
      it = offers_.erase(it);
      continue;
    }
    // The receiver could not continue with our log after it.
    if (position.index < core->log_start().index) {
      if (peer->recently_active &&
          (offer.snapshot->streams > 0 || offer.snapshot->complete)) {
        NoteTooSlow(*offer.snapshot, now, &slow_);
      }
      context_->store->Withdraw(group_, position);
    }
    const bool silent =
        now >= TransferDeadline(offer.snapshot->begin_nanos,
                                offer.snapshot->active_nanos, kUnfetchedNanos);
    if (silent || !context_->store->Keeps(group_, position)) {
      LogInfo(EventType::kSnapshot, group_, ": ", node,
              " is not fetching the snapshot at index ",
              position.index.value());
      core->SnapshotSent(node, raft::Index());
      it = offers_.erase(it);
      continue;
    }
    Announce(node, &offer, now, *core, turn);
    ++it;
  }
  return audit;
}

void HeldLog::Tick(uint64_t now) {
  index_ = {};
  in_use_ = false;
  rate_ = 0;
  if (!replica_.core->IsLeader()) return receivers_.clear();
  for (auto& sent : replica_.loop->snapshots->store->Outgoing(replica_.group)) {
    if (now < sent->active_nanos + kReceiverMovesNanos) receivers_[sent];
  }
  for (auto& [sent, receiver] : std::exchange(receivers_, {})) {
    if (Follow(*sent, &receiver, now)) receivers_.emplace(sent, receiver);
  }
  if (receivers_.empty()) warned_ = false;
  if (rate_ > 0) writes_.AddGate(this);
}

bool HeldLog::Follow(const OutgoingSnapshot& snapshot, Receiver* receiver,
                     uint64_t now) {
  const raft::CoreStatus core = replica_.core->Status();
  const auto peer =
      std::ranges::find(core.peers, snapshot.peer, &raft::PeerProgress::id);
  if (peer == core.peers.end()) return false;
  const raft::Index match = peer->needs_snapshot ? raft::Index() : peer->match;
  const raft::Index position = snapshot.info.meta.position.index;
  const raft::Index needed = std::max(position, match);
  const bool fetches = snapshot.streams > 0;
  const bool replays = !fetches && match >= position;
  if (std::exchange(receiver->match, match) < match) receiver->moved_at = now;
  receiver->moved_at =
      std::max(receiver->moved_at, snapshot.active_nanos.load());
  // Once all has been read, the peer installs it.
  const uint64_t patience =
      snapshot.complete && !replays ? kUnfetchedNanos : kFlowingNanos;
  if (needed + 1 < core.first_index ||
      now >= TransferDeadline(snapshot.begin_nanos, receiver->moved_at,
                              patience) ||
      (replays && (match >= core.applied ||
                   KV739_PLANTED(S8_log_cut_behind_a_snapshot)))) {
    return false;
  }
  const double left = BytesLeft(snapshot.info);
  if (left < 0) {
    if (peer->recently_active && peer->behind)
      NoteTooSlow(snapshot, now, &slow_);
    return false;
  }
  index_ = index_ ? std::min(index_, needed) : needed;
  if (!replays || replica_.ticks - receiver->goal_tick >=
                      replica_.options.raft.election_timeout_ticks) {
    receiver->goal = core.applied;
    receiver->goal_tick = replica_.ticks;
  }
  receiver->close = replays && (receiver->close || match >= receiver->goal);
  if (receiver->close || !peer->recently_active) return true;
  in_use_ |= fetches || snapshot.complete;
  const uint64_t ordinary = replica_.options.snapshot.log_bytes;
  const bool grown =
      replica_.loop->snapshots->log->log_bytes(replica_.group) > ordinary;
  if (((fetches && grown) || replays) &&
      now < receiver->moved_at + kReceiverMovesNanos &&
      !KV739_PLANTED(S8_held_log_has_a_fixed_limit) &&
      !KV739_PLANTED(S8_writers_outrun_the_receiver)) {
    const double rate = std::max(left / TransferSeconds(snapshot, now), 1.0);
    rate_ = rate_ > 0 ? std::min(rate_, rate) : rate;
  }
  return true;
}

double HeldLog::BytesLeft(const SnapshotInfo& snapshot) const {
  const raft::Core& core = *replica_.core;
  const SnapshotOptions& options = replica_.options.snapshot;
  const auto ordinary = static_cast<double>(options.log_bytes);
  const auto bytes = static_cast<double>(
      replica_.loop->snapshots->log->log_bytes(replica_.group));
  if (KV739_PLANTED(S8_held_log_has_a_fixed_limit)) return 4 * ordinary - bytes;
  const auto index_bytes = static_cast<double>(
      (core.last_index() - core.log_start().index + 1) * sizeof(wal::Slot));
  const auto room = static_cast<double>(
      replica_.loop->space->Above(kv::SpaceLedger::Line::kFull));
  return ordinary - bytes +
         std::min({3 * ordinary + 2 * static_cast<double>(snapshot.bytes),
                   std::max(room, 0.0),
                   (bytes + wal::kRecordHeaderBytes) / index_bytes *
                       static_cast<double>(options.held_index_bytes)});
}

void HeldLog::BeginPeriod(uint64_t now) {
  const double seconds = static_cast<double>(now - period_began_) / 1e9;
  const bool too_fast =
      static_cast<double>(std::exchange(period_bytes_, 0)) > rate_ * seconds;
  // All leaders hold their writes at the same time.
  const uint64_t elapsed = replica_.clock->WallMillis() % kPacePeriodMillis;
  period_began_ = now - std::min(now, elapsed * 1'000'000);
  if (!too_fast) return;
  // Held writes may have to wait for the next tick to be released.
  const uint64_t tick = replica_.options.keeper.tick_ms * 1'000'000;
  hold_ends_ = period_began_ + kHoldNanos - std::min(kHoldNanos, tick);
  if (KV739_PLANTED(I6_slow_replica_sets_the_pace)) {
    hold_ends_ = period_began_ + kPacePeriodNanos - tick;
  }
  if (!std::exchange(warned_, true)) {
    LogWarn(EventType::kSnapshot, replica_.group,
            ": writes are slowed so that a replica can catch up after its "
            "snapshot");
  }
}

bool HeldLog::Holds(uint64_t now) const {
  return rate_ > 0 && now < hold_ends_ &&
         period_bytes_ < PacedWrites::kMaxDelayedBytes;
}

bool HeldLog::Intercept(Operation* write) {
  if (!write->IsWrite()) return false;
  const uint64_t now = replica_.loop->turn().now_nanos;
  if (held_.empty() && now >= period_began_ + kPacePeriodNanos)
    BeginPeriod(now);
  period_bytes_ += wal::RecordBytes(write->bytes());
  // No write overtakes those that are about to be released.
  if (held_.empty() && !Holds(now)) return false;
  write->Enter(Phase::kQueue, now);
  held_.push_back(std::move(*write));
  return true;
}

bool HeldLog::Release(bool all) {
  if (!all && Holds(replica_.loop->turn().now_nanos)) return true;
  for (Operation& write : std::exchange(held_, {})) {
    writes_.Readmit(std::move(write));
  }
  return !all && rate_ > 0;
}

}  // namespace kv739::server
