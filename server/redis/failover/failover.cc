#include "server/redis/failover/failover.h"

#include <algorithm>

#include "kv/base/fields.h"
#include "server/host/host.h"
#include "server/os/bind_address.h"
#include "server/os/listen_address.h"

namespace kv739::redis {

void Failover::Refresh() {
  for (const auto& [from, payload] : parts_.take_notices()) {
    std::optional<Server> notice = kv::DecodeFields<Server>(payload);
    if (!notice) continue;
    // A loopback address may be that of a local proxy.
    if (numeric_host_.empty() && !server::IsLoopbackHost(notice->receiver_host))
      numeric_host_ = notice->receiver_host;
    servers_[from] = *std::move(notice);
  }
  const server::Ability ability = parts_.monitor->ability();
  State& own = servers_[parts_.self].own.state;
  own = unready_ticks_ < kPatienceTicks ? kWasReady : kUnready;
  if (MustDropClients()) own = kDown;
  if (ability == server::Ability::kReady) own = kReady;
  if (parts_.monitor->IsCutOff()) own = kDown;
  if (stopping_ || ability == server::Ability::kStopping) own = kStopping;
  view_.clear();
  const auto map = parts_.maps->Get();
  for (const kv::NodeInfo& node : map->nodes) view_[node.id] = See(node.id);
  for (const auto& [from, one] : servers_) {
    if (from == parts_.self || See(from).state <= kDown) continue;
    for (const auto& [id, told] : one.seen) {
      if (id == parts_.self || !view_.contains(id)) continue;
      if (view_[id].state == kDown && told.state > kDown) view_[id] = told;
      view_[id].is_missed |= told.state <= kDown;
    }
  }
}

// Without a notice, it is no sentinel, or runs an earlier release.
Failover::Seen Failover::See(raft::NodeId id) const {
  const bool is_there = parts_.neighbors->IsThere(id);
  const auto found = servers_.find(id);
  if (found == servers_.end()) return {is_there ? kUnready : kDown};
  const auto& [state, address, unused] = found->second.own;
  if (found->second.silent_ticks == kPatienceTicks) return {kDown, address};
  return {std::min(state, is_there ? kReady : kDown), address};
}

// Every server is a neighbor of group 0, so all choose alike among its members.
const Failover::Seen* Failover::Best(State enough) const {
  const auto map = parts_.maps->Get();
  const Seen* best = nullptr;
  std::pair best_rank(kDown, true);
  for (const auto& [id, one] : view_) {
    const std::pair rank(std::min(one.state, enough),
                         map->groups.front().Concerns(id));
    if (rank <= best_rank || one.address.host.empty()) continue;
    best = &one;
    best_rank = rank;
  }
  return best;
}

std::optional<kv::Address> Failover::Master(absl::string_view name,
                                            const std::string& local_host) {
  Refresh();
  const bool is_shared = name == kSharedMaster;
  const Seen* const best = Best(is_shared ? kWasReady : kReady);
  if (best == nullptr) return std::nullopt;
  const bool is_own = !is_shared && best->state <= See(parts_.self).state;
  kv::Address master = is_own ? parts_.address : best->address;
  // A loopback address would lead a remote client to its own host.
  if (parts_.address.host.empty() && (is_own || server::MeansLoopback(master)))
    master.host = local_host;
  return master;
}

std::vector<kv::Address> Failover::OtherSentinels() const {
  std::vector<kv::Address> others;
  for (const auto& [id, one] : view_) {
    if (id != parts_.self && one.state > kDown && !one.address.host.empty())
      others.emplace_back(one.address).port += kSentinelOffset;
  }
  return others;
}

std::vector<Switch> Failover::Tick(bool stopping) {
  const auto count = [](int& ticks, bool holds) {
    return ticks = holds ? std::min(ticks + 1, kPatienceTicks) : 0;
  };
  const auto map = parts_.maps->Get();
  stopping_ = stopping;
  count(unready_ticks_, parts_.monitor->ability() != server::Ability::kReady);
  const kv::NodeInfo* const self = map->FindNode(parts_.self);
  if (names().empty() || self == nullptr) return {};
  std::erase_if(servers_, [&](const auto& one) {
    const raft::NodeId id = one.first;
    return id != self->id &&
           !(parts_.neighbors->IsPermanent(id) && map->FindNode(id));
  });
  for (auto& [id, one] : servers_) count(one.silent_ticks, id != parts_.self);
  Server& notice = servers_[parts_.self];
  auto& [host, port] = notice.own.address = parts_.address;
  const bool is_name = !ResolveHostPort(self->address.ToString(), true).ok();
  if (host.empty()) host = is_name ? numeric_host_ : "";
  if (host.empty()) host = self->address.host;
  Refresh();
  notice.seen.clear();
  for (const auto& [id, one] : view_) {
    if (map->groups[0].Concerns(id) || one.is_missed || See(id).state <= kDown)
      notice.seen[id] = See(id);
  }
  const Seen* const best = Best(kWasReady);
  std::vector<Switch> switches;
  for (const kv::NodeInfo& node : map->nodes) {
    if (parts_.transport->Connected(node.id) &&
        parts_.neighbors->IsPermanent(node.id)) {
      notice.receiver_host = parts_.transport->RemoteHost(node.id);
      parts_.transport->SendToNode(
          node.id, {server::NodeMessage::Kind::kPulse,
                    server::kNoticePrefix + kv::EncodeFields(notice)});
    }
    const auto& [state, address, unused] = view_[node.id];
    if (state > kDown) lost_ticks_[node.id] = 0;
    if (state > kDown || !lost_ticks_.contains(node.id)) continue;
    const bool is_sure =
        count(lost_ticks_[node.id], true) > kConfirmTicks || state == kStopping;
    // A server that stops cannot wait for a better one.
    const State enough = stopping ? kWasReady : kReady;
    if (!is_sure || best == nullptr || best->state < enough) continue;
    lost_ticks_.erase(node.id);
    switches.push_back({address, best->address});
    if (address.host.empty()) switches.back().from = {node.address.host, port};
  }
  return switches;
}

}  // namespace kv739::redis
