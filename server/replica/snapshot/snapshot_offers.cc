#include "server/replica/snapshot/snapshot_offers.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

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

}  // namespace

void SnapshotOffers::Need(raft::NodeId peer) {
  Offer& offer = offers_[peer];
  offer = Offer();
  offer.id = NewId();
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
    if (offer.made || core.applied() < AtLeast(peer, core)) continue;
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

// The log has grown during the transfer, perhaps beyond what is kept for other
// followers. If it were cut now, the next snapshot would follow, and so on.
bool SnapshotOffers::CatchesUp(const raft::PeerProgress& peer,
                               const raft::Core& core) {
  constexpr uint64_t kGoneTicks = 500;
  return !peer.needs_snapshot && peer.silent_ticks < kGoneTicks &&
         peer.match < core.applied() &&
         !KV739_PLANTED(S8_log_cut_behind_a_snapshot);
}

bool SnapshotOffers::Tick(uint64_t now, uint64_t heartbeat_ticks,
                          raft::Core* core, Turn& turn) {
  if (offers_.empty()) return false;
  bool audit = false;
  const raft::CoreStatus status = core->Status();
  const uint64_t audit_wait =
      CommitsWithoutSnapshots(status, heartbeat_ticks) ||
              KV739_PLANTED(S8_snapshot_waits_for_its_receiver)
          ? kAuditNanos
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
    if (offer.caught_up_to) {
      offer.caught_up_to = std::max(offer.caught_up_to, peer->match);
      it = CatchesUp(*peer, *core) ? std::next(it) : offers_.erase(it);
      continue;
    }
    if (!offer.failed.ok()) {
      LogWarn(EventType::kSnapshot, group_, ": cannot create a snapshot for ",
              node, ": ", offer.failed.ToString());
      core->SnapshotSent(node, raft::Index());
      it = offers_.erase(it);
      continue;
    }
    if (!offer.made) {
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
      offer.snapshot = nullptr;
      offer.caught_up_to = position.index;
      ++it;
      continue;
    }
    // By another thread's clock it may be a little ahead of us.
    const uint64_t active = offer.snapshot->active_nanos.load();
    const bool silent = now > active && now - active >= kUnfetchedNanos;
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

raft::Index SnapshotOffers::Held(uint64_t now) const {
  raft::Index held;
  const auto hold = [&held](raft::Index index) {
    held = held ? std::min(held, index) : index;
  };
  for (const auto& [peer, offer] : offers_) {
    if (offer.caught_up_to) hold(offer.caught_up_to);
    if (offer.snapshot == nullptr) continue;
    const uint64_t active = offer.snapshot->active_nanos.load();
    const bool complete = offer.snapshot->complete.load();
    // Once all has been read the peer puts it in place.
    const uint64_t patience = complete ? kUnfetchedNanos : kFlowingNanos;
    if (now > active && now - active >= patience) continue;
    hold(offer.snapshot->info.meta.position.index);
  }
  return held;
}

}  // namespace kv739::server
