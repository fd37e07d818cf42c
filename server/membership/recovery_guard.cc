#include "server/membership/recovery_guard.h"

#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "raft/planted.h"

namespace kv739::server {

bool RecoveryRules::IsClosed(raft::GroupId group) const {
  return absl::c_linear_search(closed, group);
}

bool RecoveryRules::Admits(raft::GroupId group, raft::Term state,
                           const raft::Message& message) const {
  if (state >= order.start.term || order.Find(group) == nullptr) return true;
  return !std::holds_alternative<raft::RequestVote>(message) &&
         !std::holds_alternative<raft::RequestVoteResponse>(message) &&
         std::visit([](const auto& m) { return m.term; }, message) >
             order.start.term;
}

RecoveryGuard::Rules RecoveryGuard::Get() const {
  if (!any_.load(std::memory_order_acquire)) return nullptr;
  const std::lock_guard lock(mutex_);
  return rules_;
}

bool RecoveryGuard::Rejects(raft::NodeId peer) const {
  const Rules rules = Get();
  return rules != nullptr && rules->order.IsLost(peer) &&
         !KV739_PLANTED(M11_lost_node_is_heard);
}

bool RecoveryGuard::HoldsMoves() const {
  const Rules rules = Get();
  return rules != nullptr && rules->running;
}

bool RecoveryGuard::IsClosed(raft::GroupId group) const {
  const Rules rules = Get();
  return rules != nullptr && rules->IsClosed(group);
}

void RecoveryGuard::SetBarrier(std::optional<kv::RecoveryOrder> order) {
  const std::lock_guard lock(mutex_);
  barrier_ = std::move(order);
  Update();
}

void RecoveryGuard::OnNewMap() {
  const std::lock_guard lock(mutex_);
  Update();
}

void RecoveryGuard::Update() {
  const MapHolder::Map map = maps_->Get();
  const kv::RecoveryState& state = map->recovery;
  RecoveryRules rules{state.order, state.running(), state.closed};
  if (barrier_ && barrier_->number > state.order.number) {
    rules.order = *barrier_;
    rules.running = true;
    for (const kv::BrokenGroup& group : barrier_->groups) {
      rules.closed.push_back(group.id);
    }
  }
  const bool any = rules.order.number != 0;
  rules_ = any ? std::make_shared<RecoveryRules>(std::move(rules)) : nullptr;
  any_.store(any, std::memory_order_release);
}

}  // namespace kv739::server
