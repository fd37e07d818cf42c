#include "server/metrics/serving_monitor.h"

namespace kv739::server {

bool ServingMonitor::Tick() {
  // The clients of a single server have nowhere else to go.
  const bool is_unable =
      ability() == Ability::kUnable && maps_->Get()->nodes.size() > 1;
  if (is_unable || IsCutOff()) return ++unable_ticks_ % kPatienceTicks == 0;
  unable_ticks_ = 0;
  return false;
}

bool ServingMonitor::IsCutOff() const {
  const auto map = maps_->Get();
  const auto vote = [this](raft::NodeId id) {
    return neighbors_->IsThere(id) ? 1 : -1;
  };
  int replicas = 0;
  int others = -1;
  for (const kv::GroupInfo& group : map->groups)
    for (const raft::NodeId id : group.members) replicas += vote(id);
  for (const kv::NodeInfo& node : map->nodes)
    if (node.state != kv::NodeState::kLeft) others += vote(node.id);
  return replicas < 0 && others <= 0;
}

}  // namespace kv739::server
