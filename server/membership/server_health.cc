#include "server/membership/server_health.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/base/fields.h"
#include "raft/planted.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr uint64_t kHealthMessageSeconds = 4;  // for which a message holds
// Longer than the period in which a leader measures its disk.
constexpr uint64_t kSlowDiskSeconds = 15;

struct LinkRate {
  uint64_t bytes_per_second = 0;
  static auto Fields(auto& r) { return std::tie(r.bytes_per_second); }
};

}  // namespace

void ServerHealth::Tick() {
  using Kind = NodeMessage::Kind;
  std::vector<Probe> due;
  std::vector<Probe> late;
  std::vector<std::pair<raft::NodeId, NodeMessage>> messages;
  Report own;
  std::set<raft::NodeId> voters;
  const MapHolder::Map map = maps_->Get();
  for (const kv::GroupInfo& group : map->groups) {
    if (!group.Concerns(self_)) continue;
    own.ailment = std::max(own.ailment, OwnAilment(group.members));
    voters.insert(group.members.begin(), group.members.end());
  }
  voters.erase(self_);
  {
    const std::lock_guard lock(mutex_);
    ++now_;
    const auto expired = [this](const auto& entry) {
      return entry.second <= now_;
    };
    std::erase_if(complaints_, expired);
    std::erase_if(obstacles_, expired);
    std::erase_if(reports_, [&](auto& r) { return r.second.until <= now_; });
    Compare(voters, own);
    const std::optional<uint64_t> rate = link_.Tick();
    for (auto& [peer, target] : targets_) {
      messages.push_back({peer, {Kind::kHealth, kv::EncodeFields(own)}});
      if (rate) {
        messages.push_back(
            {peer, {Kind::kLinkRate, kv::EncodeFields(LinkRate{*rate})}});
      }
      if (target.unreachable())
        messages.push_back({peer, {Kind::kUnreachable, ""}});
      if (obstacles_.contains(self_))
        messages.push_back({peer, {Kind::kObstacle, ""}});
      // A probe has less time if another voter has responded.
      if (target.probing && now_ >= target.probe_at + kProbeSeconds / 2 &&
          own.reached.size() > (target.failures == 0 ? 1u : 0u))
        late.emplace_back(peer, target.probe_at);
      if (target.probe_at > now_ || target.probing) continue;
      target = {now_, true, target.failures, target.why};
      due.emplace_back(peer, now_);
    }
  }
  for (const Probe& probe : late)
    OnProbed(probe, absl::DeadlineExceededError("no response within 2s"));
  for (const Probe& probe : due) {
    transport_->Probe(probe.first,
                      [weak = weak_from_this(), probe](const auto& end) {
                        if (const auto self = weak.lock())
                          self->OnProbed(probe, end);
                      });
  }
  for (const auto& [peer, message] : messages)
    transport_->SendToNode(peer, message);
}

void ServerHealth::Compare(const std::set<raft::NodeId>& voters, Report& own) {
  std::set<raft::NodeId> reached;  // by others
  cut_off_ = shunned_ = false;
  for (const auto& [peer, report] : reports_) {
    reached.insert(report.reached.begin(), report.reached.end());
    shunned_ |= own.ailment == Ailment::kUnreachable &&
                complaints_.size() > 1 && report.ailment != own.ailment;
  }
  auto targets = std::exchange(targets_, {});
  Deadlines missed = std::exchange(missed_, {});
  for (const raft::NodeId voter : voters) {
    const int failures =
        pulse_->Hears(voter) ? (targets_[voter] = targets[voter]).failures : 1;
    if (failures == 0) own.reached.push_back(voter);
    if (failures <= 0 || !reached.contains(voter)) continue;
    missed_[voter] = missed.try_emplace(voter, now_).first->second;
    // By then, the other server's probe is newer than the first failure here.
    cut_off_ |= now_ - missed_[voter] >= kProbeSeconds + kHealthMessageSeconds;
  }
}

void ServerHealth::OnProbed(Probe probe, const absl::Status& outcome) {
  const raft::NodeId peer = probe.first;
  {
    const std::lock_guard lock(mutex_);
    if (!targets_.contains(peer)) return;
    Target& target = targets_[peer];
    if (!target.probing || target.probe_at != probe.second) return;
    const bool was_unreachable = target.unreachable();
    const int failures = outcome.ok() ? 0 : target.failures > 0 ? 2 : 1;
    target = {outcome.ok() ? now_ + kProbeSeconds : now_, false, failures,
              std::string(outcome.message())};
    if (target.unreachable() == was_unreachable) return;
  }
  if (outcome.ok()) {
    return LogInfo(EventType::kServer, "server ", peer,
                   " accepts connections again");
  }
  LogWarn(EventType::kServer, "server ", peer,
          " sends heartbeats, but new connections to it fail (",
          outcome.message(),
          "); check the firewall and the DNS record of its address");
}

void ServerHealth::OnMessage(raft::NodeId from, const NodeMessage& message) {
  const std::lock_guard lock(mutex_);
  const uint64_t until = now_ + kHealthMessageSeconds;
  if (message.kind == NodeMessage::Kind::kObstacle) {
    obstacles_[from] = until;
  } else if (message.kind == NodeMessage::Kind::kUnreachable) {
    complaints_[from] = until;
  } else if (message.kind == NodeMessage::Kind::kLinkRate) {
    const auto rate = kv::DecodeFields<LinkRate>(message.payload);
    if (rate) link_.OnPeerRate(from, rate->bytes_per_second);
  } else if (auto report = kv::DecodeFields<Report>(message.payload)) {
    reports_[from] = {report->ailment, std::move(report->reached), until};
  }
}

void ServerHealth::NoteSlowDisk() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(slow_disk_until_, now_ + kSlowDiskSeconds) > now_) return;
  }
  LogWarn(
      EventType::kStorage,
      "this server's disk is slow: committed writes have waited for it for "
      "most of the last 5 s. Other servers take over its groups if they can; "
      "check the disk");
}

// One congested connection may have its cause at the other end.
void ServerHealth::NoteSlowCommits(const std::vector<raft::NodeId>& voters,
                                   bool starved) {
  size_t connected = 0;
  size_t congested = 0;
  for (const raft::NodeId voter : voters) {
    if (voter == self_ || !transport_->Connected(voter)) continue;
    ++connected;
    congested += transport_->IsCongested(voter, /*slightly=*/starved);
  }
  if (2 * congested <= connected) return;
  const std::lock_guard lock(mutex_);
  link_.NoteHeldUp();
}

void ServerHealth::NoteCommitted(uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  link_.NoteCommitted(bytes);
}

void ServerHealth::DropBacklogs(const std::vector<raft::NodeId>& voters) {
  for (const raft::NodeId voter : voters) {
    if (voter != self_ && transport_->IsCongested(voter, /*slightly=*/false)) {
      transport_->Reset(voter);
    }
  }
}

bool ServerHealth::HasSlowLink(const std::vector<raft::NodeId>& voters) const {
  const std::lock_guard lock(mutex_);
  return link_.IsSlow(voters);
}

bool ServerHealth::LinkIsFull() const {
  const std::lock_guard lock(mutex_);
  return link_.is_full();
}

bool ServerHealth::HasTrouble() const {
  const std::lock_guard lock(mutex_);
  return !complaints_.empty() || slow_disk_until_ > now_ || cut_off_ ||
         link_.IsSlow({});
}

Ailment ServerHealth::OwnAilment(
    const std::vector<raft::NodeId>& voters) const {
  if (KV739_PLANTED(I5_obstacle_keeps_leading)) return Ailment::kNone;
  const std::lock_guard lock(mutex_);
  size_t complaining = 0;
  size_t reaching = 0;
  for (const raft::NodeId voter : voters) {
    complaining += complaints_.count(voter);
    reaching += voter == self_ ||
                (!complaints_.contains(voter) && pulse_->Hears(voter));
  }
  if (KV739_PLANTED(I6_one_witness_deposes)) --reaching;
  if (complaining > 0 && 2 * reaching <= voters.size())
    return Ailment::kUnreachable;
  if (slow_disk_until_ > now_) return Ailment::kSlowDisk;
  return cut_off_ || complaining > 1 || link_.IsSlow(voters) ? Ailment::kCutOff
                                                             : Ailment::kNone;
}

void ServerHealth::NoteObstacle() {
  const std::lock_guard lock(mutex_);
  obstacles_[self_] = now_ + kObstacleSeconds;
}

Ailment ServerHealth::AilmentOf(raft::NodeId peer) const {
  if (!transport_->Connected(peer)) return Ailment::kUnreachable;
  const std::lock_guard lock(mutex_);
  Ailment seen = obstacles_.contains(peer) ? Ailment::kRecent : Ailment::kNone;
  if (KV739_PLANTED(I6_one_witness_deposes))
    return seen == Ailment::kRecent ? Ailment::kUnreachable : seen;
  // A probe that fails on this server's own full link says nothing.
  const bool fails = targets_.contains(peer) &&
                     targets_.at(peer).failures > 0 && !link_.is_full();
  if (fails || !link_.MayBeFaster(peer)) seen = Ailment::kCutOff;
  if (!reports_.contains(peer)) return seen;
  return std::max(seen, reports_.at(peer).ailment);
}

HealthStats ServerHealth::Stats() const {
  const std::lock_guard lock(mutex_);
  HealthStats stats{.cut_off = cut_off_, .shunned = shunned_};
  const uint64_t until = slow_disk_until_ + kObstacleSeconds - kSlowDiskSeconds;
  stats.slow_disk = slow_disk_until_ != 0 && until > now_;
  stats.slow_link = link_.WasSlow();
  for (const auto& [peer, target] : targets_) {
    if (target.unreachable()) stats.unreachable[peer] = target.why;
  }
  return stats;
}

}  // namespace kv739::server
