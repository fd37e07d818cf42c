#include "server/redis/failover/failover.h"

#include <algorithm>

#include "kv/base/fields.h"
#include "server/host/host.h"
#include "server/os/bind_address.h"
#include "server/os/listen_address.h"

namespace kv739::redis {

void Failover::Refresh() {
  for (const auto& [from, payload] : parts_.take_notices()) {
    kv::Reader in(payload);
    Server notice;
    if (kv::ReadFields(&in, &notice) &&
        (in.done() || kv::ReadFields(&in, &notice.more))) {
      servers_[from] = std::move(notice);
    }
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

// Without a notice, it is no sentinel.
Failover::Seen Failover::See(raft::NodeId id) const {
  const bool is_there = parts_.neighbors->IsThere(id);
  const auto found = servers_.find(id);
  if (found == servers_.end()) return {is_there ? kUnready : kDown};
  const auto& [state, address, unused] = found->second.own;
  if (found->second.silent_ticks == kPatienceTicks) return {kDown, address};
  return {std::min(state, is_there ? kReady : kDown), address};
}

// Every server is a neighbor of group 0, so all choose alike among its members.
std::optional<raft::NodeId> Failover::Best(State enough) const {
  const auto map = parts_.maps->Get();
  std::optional<raft::NodeId> best;
  std::pair best_rank(kDown, true);
  for (const auto& [id, one] : view_) {
    const std::pair rank(std::min(one.state, enough),
                         map->groups.front().Concerns(id));
    if (rank <= best_rank || one.address.host.empty()) continue;
    best = id;
    best_rank = rank;
  }
  return best;
}

// A choice lasts while its server serves, so that the return of a better one
// moves no client. Of several choices, that with the lowest id wins.
std::optional<raft::NodeId> Failover::Shared() const {
  std::optional<raft::NodeId> kept;
  for (const auto& [from, one] : servers_) {
    const auto chosen = view_.find(one.more.shared);
    if (See(from).state > kDown && chosen != view_.end() &&
        chosen->second.state >= kWasReady &&
        !chosen->second.address.host.empty()) {
      kept = std::min(kept.value_or(chosen->first), chosen->first);
    }
  }
  return kept ? kept : Best(kWasReady);
}

kv::Address Failover::AddressOf(raft::NodeId id,
                                const std::string& local_host) const {
  const auto seen = view_.find(id);
  kv::Address address =
      seen == view_.end() ? kv::Address() : seen->second.address;
  if (address.host.empty()) {  // It is no sentinel.
    const auto map = parts_.maps->Get();
    const kv::NodeInfo* const node = map->FindNode(id);
    return {node == nullptr ? "" : node->address.host, parts_.address.port};
  }
  if (const auto found = servers_.find(id); found != servers_.end()) {
    const std::string& second = found->second.more.second_host;
    if (!second.empty() && second.contains(':') == local_host.contains(':'))
      address.host = second;
  }
  return address;
}

std::optional<kv::Address> Failover::Master(absl::string_view name,
                                            const std::string& local_host) {
  Refresh();
  const bool is_shared = name == kSharedMaster;
  const std::optional<raft::NodeId> best = is_shared ? Shared() : Best(kReady);
  if (!best) return std::nullopt;
  // An election makes every server unready, and must move no client.
  const bool is_own = !is_shared && See(parts_.self).state >=
                                        std::min(view_[*best].state, kWasReady);
  kv::Address master = is_own ? parts_.address : AddressOf(*best, local_host);
  // A loopback address would lead a remote client to its own host.
  if (parts_.address.host.empty() && (is_own || server::MeansLoopback(master)))
    master.host = local_host;
  return master;
}

std::vector<kv::Address> Failover::OtherSentinels(
    const std::string& local_host) const {
  std::vector<kv::Address> others;
  for (const auto& [id, one] : view_) {
    if (id != parts_.self && one.state > kDown && !one.address.host.empty())
      others.emplace_back(AddressOf(id, local_host)).port += kSentinelOffset;
  }
  return others;
}

void Failover::ChooseOwnHosts(const kv::Address& member) {
  Server& notice = servers_[parts_.self];
  notice.own.address = parts_.address;
  if (!parts_.address.host.empty()) return;
  // Peers may see different addresses, so one stays while any peer sees it.
  std::vector<std::string> seen;
  for (const auto& [id, one] : servers_) {
    // A loopback address may be that of a local proxy.
    if (id != parts_.self && See(id).state > kDown &&
        !one.receiver_host.empty() &&
        !server::IsLoopbackHost(one.receiver_host)) {
      seen.push_back(one.receiver_host);
    }
  }
  if (!seen.empty() && !std::ranges::contains(seen, numeric_host_))
    numeric_host_ = seen.front();
  const bool is_name = !ResolveHostPort(member.ToString(), true).ok();
  const std::string& known = is_name ? numeric_host_ : member.host;
  std::vector<std::string> hosts;
  if (!known.empty()) hosts = parts_.hosts(known);
  // The operator has chosen a numeric address, which may be that of a NAT.
  if (hosts.empty() || !is_name) {
    std::erase_if(hosts, [&](const std::string& host) {
      return host.contains(':') == member.host.contains(':');
    });
    hosts.insert(hosts.begin(), member.host);
  }
  notice.own.address.host = hosts[0];
  notice.more.second_host = hosts.size() > 1 ? hosts[1] : "";
}

std::vector<raft::NodeId> Failover::Tick(bool stopping) {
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
  ChooseOwnHosts(self->address);
  Refresh();
  Server& notice = servers_[parts_.self];
  // A server that returns must hear the others' choice before it makes one.
  const bool hears_others = std::ranges::any_of(servers_, [&](const auto& one) {
    return one.first != parts_.self && See(one.first).state > kDown;
  });
  notice.more.shared =
      hears_others ? Shared().value_or(raft::NodeId()) : raft::NodeId();
  notice.seen.clear();
  for (const auto& [id, one] : view_) {
    if (map->groups[0].Concerns(id) || one.is_missed || See(id).state <= kDown)
      notice.seen[id] = See(id);
  }
  const std::optional<raft::NodeId> best = Best(kWasReady);
  std::vector<raft::NodeId> lost;
  for (const kv::NodeInfo& node : map->nodes) {
    if (parts_.transport->Connected(node.id) &&
        parts_.neighbors->IsPermanent(node.id)) {
      notice.receiver_host = parts_.transport->RemoteHost(node.id);
      std::string bytes = server::kNoticePrefix + kv::EncodeFields(notice);
      kv::AppendFields(notice.more, &bytes);
      parts_.transport->SendToNode(
          node.id, {server::NodeMessage::Kind::kPulse, std::move(bytes)});
    }
    const State state = view_[node.id].state;
    if (state > kDown) lost_ticks_[node.id] = 0;
    if (state > kDown || !lost_ticks_.contains(node.id)) continue;
    const bool is_sure =
        count(lost_ticks_[node.id], true) > kConfirmTicks || state == kStopping;
    // A server that stops cannot wait for a better one.
    const State enough = stopping ? kWasReady : kReady;
    if (!is_sure || !best || view_[*best].state < enough) continue;
    lost_ticks_.erase(node.id);
    lost.push_back(node.id);
  }
  return lost;
}

}  // namespace kv739::redis
