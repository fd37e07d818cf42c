#include "server/membership/server_health.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr uint64_t kHealthMessageSeconds = 4;  // for which a message holds
// Longer than the period in which a leader measures its disk.
constexpr uint64_t kSlowDiskSeconds = 15;

}  // namespace

void ServerHealth::Tick(const std::vector<raft::NodeId>& leaders) {
  std::vector<raft::NodeId> due;
  std::vector<raft::NodeId> unreachable;
  {
    const std::lock_guard lock(mutex_);
    ++now_;
    const auto expired = [this](const auto& entry) {
      return entry.second <= now_;
    };
    std::erase_if(complaints_, expired);
    std::erase_if(obstacles_, expired);
    for (const raft::NodeId leader : leaders) targets_.try_emplace(leader);
    // A former leader is probed until it can be reached again.
    std::erase_if(targets_, [&](const auto& entry) {
      return !transport_->Connected(entry.first) ||
             (entry.second.failures == 0 &&
              !std::ranges::binary_search(leaders, entry.first));
    });
    for (auto& [peer, target] : targets_) {
      if (target.unreachable()) unreachable.push_back(peer);
      if (target.probe_at > now_) continue;
      target.probe_at = UINT64_MAX;
      due.push_back(peer);
    }
  }
  for (const raft::NodeId peer : due) {
    transport_->Probe(
        peer, [weak = weak_from_this(), peer](const absl::Status& outcome) {
          if (const auto self = weak.lock()) self->OnProbed(peer, outcome);
        });
  }
  for (const raft::NodeId peer : unreachable) {
    transport_->SendToNode(peer, {NodeMessage::Kind::kUnreachable, ""});
  }
  if (WasObstacle(self_)) TellObstacle();
}

void ServerHealth::OnProbed(raft::NodeId peer, const absl::Status& outcome) {
  {
    const std::lock_guard lock(mutex_);
    const auto found = targets_.find(peer);
    if (found == targets_.end()) return;
    const Target before = found->second;
    found->second = outcome.ok()
                        ? Target{now_ + kProbeSeconds, 0, ""}
                        : Target{now_, std::min(before.failures + 1, 2),
                                 std::string(outcome.message())};
    if (found->second.unreachable() == before.unreachable()) return;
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

void ServerHealth::OnMessage(raft::NodeId from, NodeMessage::Kind kind) {
  const std::lock_guard lock(mutex_);
  (kind == NodeMessage::Kind::kObstacle ? obstacles_ : complaints_)[from] =
      now_ + kHealthMessageSeconds;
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

bool ServerHealth::HasTrouble() const {
  const std::lock_guard lock(mutex_);
  return !complaints_.empty() || slow_disk_until_ > now_;
}

bool ServerHealth::IsObstacle(const std::vector<raft::NodeId>& voters) {
  if (KV739_PLANTED(I5_obstacle_keeps_leading)) return false;
  {
    const std::lock_guard lock(mutex_);
    const auto others = std::ssize(voters) - std::ranges::count(voters, self_);
    const auto complaining = std::ranges::count_if(
        voters,
        [this](raft::NodeId voter) { return complaints_.contains(voter); });
    if (slow_disk_until_ <= now_ &&
        (complaining == 0 || 2 * complaining < others))
      return false;
  }
  KV739_PROBE(server_is_the_obstacle);
  NoteObstacle();
  return true;
}

void ServerHealth::NoteObstacle() {
  {
    const std::lock_guard lock(mutex_);
    if (!obstacles_.insert_or_assign(self_, now_ + kObstacleSeconds).second)
      return;
  }
  TellObstacle();
}

void ServerHealth::TellObstacle() {
  const MapHolder::Map map = maps_->Get();
  for (const kv::NodeInfo& node : map->nodes) {
    if (node.id == self_ || !transport_->Connected(node.id)) continue;
    transport_->SendToNode(node.id, {NodeMessage::Kind::kObstacle, ""});
  }
}

bool ServerHealth::WasObstacle(raft::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  return obstacles_.contains(peer);
}

HealthStats ServerHealth::Stats() const {
  const std::lock_guard lock(mutex_);
  HealthStats stats{.slow_disk = slow_disk_until_ != 0 &&
                                 slow_disk_until_ + kObstacleSeconds >
                                     now_ + kSlowDiskSeconds};
  for (const auto& [peer, target] : targets_) {
    if (target.unreachable()) stats.unreachable[peer] = target.why;
  }
  return stats;
}

}  // namespace kv739::server
