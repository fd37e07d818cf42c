#include "server/membership/neighbors.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "kv/base/coding.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

void AddMembers(const kv::GroupInfo* group, std::set<raft::NodeId>* nodes) {
  if (group == nullptr) return;
  for (const auto* ids : {&group->members, &group->target, &group->withdrawn}) {
    nodes->insert(ids->begin(), ids->end());
  }
}

// A byte that says whether the roster is whole, then for each server that
// differs from `before`: its id, whether it is there, and its host.
NodeMessage RosterMessage(const Neighbors::Roster& now,
                          const Neighbors::Roster* before) {
  std::string out(1, before == nullptr ? 1 : 0);
  const auto add = [&out](raft::NodeId id, bool there, absl::string_view host) {
    kv::AppendFixed64(&out, id.value());
    out.push_back(there ? 1 : 0);
    kv::AppendBytes(&out, host);
  };
  const Neighbors::Roster none;
  if (before == nullptr) before = &none;
  for (const auto& [id, host] : now) {
    const auto old = before->find(id);
    if (old == before->end() || old->second != host) add(id, true, host);
  }
  for (const auto& [id, host] : *before) {
    if (!now.contains(id)) add(id, false, "");
  }
  return {NodeMessage::Kind::kRoster, std::move(out)};
}

}  // namespace

void Neighbors::OnNewMap() {
  const std::lock_guard lock(mutex_);
  ReadMap();
  Apply();
}

void Neighbors::ReadMap() {
  map_ = maps_->Get();
  const kv::ClusterMap& map = *map_;
  const auto servers =
      static_cast<size_t>(absl::c_count_if(map.nodes, [](const auto& node) {
        return node.state != kv::NodeState::kLeft;
      }));
  const bool is_new = now_ms_ < kNewClusterMs;
  const bool vouched =
      options_.vouched &&
      (is_new || !KV739_PLANTED(M9_vouched_servers_connect_to_all));
  const bool sparse = servers > options_.full_mesh_servers &&
                      (map.AllServersHaveRun() || vouched);
  const kv::GroupInfo* const directory = map.FindGroup(kv::kDirectoryGroup);
  all_ = !sparse || directory == nullptr || directory->Concerns(options_.self);
  reports_ = all_ && sparse && (map.opened() || !is_new);
  if (!reports_) whole_roster_at_ms_.clear();
  std::erase_if(rosters_, [&](const auto& roster) {
    return all_ || !directory->Concerns(roster.first);
  });
  partners_.clear();
  changing_ = false;
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.Concerns(options_.self)) continue;
    AddMembers(&group, &partners_);
    changing_ = changing_ || group.changing();
  }
  permanent_ = partners_;
  AddMembers(directory, &permanent_);
  for (const kv::SlotMove& move : map.moves) {
    std::set<raft::NodeId> both;
    AddMembers(map.FindGroup(move.from), &both);
    AddMembers(map.FindGroup(move.to), &both);
    if (both.contains(options_.self)) permanent_.merge(both);
  }
  partners_.erase(options_.self);
  permanent_.erase(options_.self);
}

void Neighbors::Apply() {
  std::optional<std::vector<raft::NodeId>> wanted;
  if (!all_) {
    std::set<raft::NodeId> ids = permanent_;
    for (const auto& [id, demand] : demands_) ids.insert(id);
    wanted.emplace(ids.begin(), ids.end());
  }
  if (wanted == applied_) return;
  applied_ = wanted;
  transport_->SetNeighbors(std::move(wanted));
}

void Neighbors::Tick(uint64_t now) {
  {
    const std::lock_guard lock(mutex_);
    const bool was_new = now_ms_ < kNewClusterMs;
    now_ms_ = now * options_.tick_ms;
    if (map_ == nullptr || (was_new && now_ms_ >= kNewClusterMs)) ReadMap();
    const auto connected = [this](raft::NodeId id) {
      return transport_->Connected(id);
    };
    if (all_ || (!changing_ && absl::c_all_of(partners_, connected))) {
      complete_at_ms_ = now_ms_;
    } else if (now_ms_ - complete_at_ms_ >= kSparesAfterMs) {
      for (const kv::Candidate& spare : map_->Candidates()) {
        NeedLocked(spare.id);
      }
    }
    for (auto& [id, demand] : demands_) {
      if (now_ms_ - demand.first_ms > kHoldMs) TakeHeld(&demand);
    }
    absl::erase_if(demands_, [this](const auto& demand) {
      return now_ms_ - demand.second.last_ms > kLingerMs;
    });
    Apply();
    if (!reports_) return;
  }
  SendRoster();
}

Neighbors::Demand* Neighbors::NeedLocked(raft::NodeId peer) {
  if (peer == options_.self) return nullptr;
  auto found = demands_.find(peer);
  if (found == demands_.end()) {
    if (map_->FindNode(peer) == nullptr) return nullptr;
    found = demands_.emplace(peer, Demand{.first_ms = now_ms_}).first;
  }
  found->second.last_ms = now_ms_;
  return &found->second;
}

void Neighbors::Need(raft::NodeId peer) {
  if (all_) return;
  const std::lock_guard lock(mutex_);
  if (permanent_.contains(peer)) return;
  const size_t before = demands_.size();
  NeedLocked(peer);
  if (demands_.size() > before) Apply();
}

void Neighbors::Send(raft::NodeId to, NodeMessage message) {
  Need(to);
  if (!all_) {
    const std::lock_guard lock(mutex_);
    const auto demand = demands_.find(to);
    if (demand != demands_.end() &&
        now_ms_ - demand->second.first_ms <= kHoldMs &&
        held_bytes_ + message.payload.size() <= kMaxHeldBytes &&
        !transport_->Connected(to)) {
      held_bytes_ += message.payload.size();
      demand->second.held.push_back(std::move(message));
      return;
    }
  }
  transport_->SendToNode(to, std::move(message));
}

std::vector<NodeMessage> Neighbors::TakeHeld(Demand* demand) {
  for (const NodeMessage& message : demand->held) {
    held_bytes_ -= message.payload.size();
  }
  return std::exchange(demand->held, {});
}

void Neighbors::OnConnected(raft::NodeId peer) {
  std::vector<NodeMessage> held;
  {
    const std::lock_guard lock(mutex_);
    whole_roster_at_ms_.erase(peer);
    const auto demand = demands_.find(peer);
    if (demand != demands_.end()) held = TakeHeld(&demand->second);
  }
  for (NodeMessage& message : held) {
    transport_->SendToNode(peer, std::move(message));
  }
}

Neighbors::Roster Neighbors::OwnRoster() const {
  Roster roster;
  const MapHolder::Map map = maps_->Get();
  for (const kv::NodeInfo& node : map->nodes) {
    if (transport_->Connected(node.id)) {
      roster[node.id] = transport_->RemoteHost(node.id);
    }
  }
  return roster;
}

void Neighbors::SendRoster() {
  const Roster roster = OwnRoster();
  std::optional<NodeMessage> changes;
  std::set<raft::NodeId> need_whole;
  {
    const std::lock_guard lock(mutex_);
    if (roster != sent_) {
      changes = RosterMessage(roster, &sent_);
      sent_ = roster;
    }
    absl::erase_if(whole_roster_at_ms_, [&](const auto& told) {
      return now_ms_ - told.second >= kWholeRosterMs;
    });
    for (const auto& [id, host] : roster) {
      if (whole_roster_at_ms_.emplace(id, now_ms_).second)
        need_whole.insert(id);
    }
  }
  const NodeMessage whole =
      need_whole.empty() ? NodeMessage() : RosterMessage(roster, nullptr);
  for (const auto& [id, host] : roster) {
    if (need_whole.contains(id)) {
      transport_->SendToNode(id, whole);
    } else if (changes) {
      transport_->SendToNode(id, *changes);
    }
  }
}

void Neighbors::OnRoster(raft::NodeId from, absl::string_view payload) {
  kv::Reader in(payload);
  bool whole = false;
  if (!in.Bool(&whole)) return;
  // The sender's map may be newer than ours, so it need not be in group 0 yet.
  const std::lock_guard lock(mutex_);
  Roster& roster = rosters_[from];
  if (whole) roster.clear();
  raft::NodeId id;
  bool there = false;
  std::string host;
  while (roster.size() <= 2 * kv::kMaxNodes && in.Fixed64(&id) &&
         in.Bool(&there) && in.Bytes(&host)) {
    if (there) {
      roster[id] = host;
    } else {
      roster.erase(id);
    }
  }
}

bool Neighbors::IsReported(raft::NodeId node) const {
  return !permanent_.contains(node) &&
         absl::c_any_of(rosters_, [&](const auto& roster) {
           return roster.second.contains(node) &&
                  transport_->Connected(roster.first);
         });
}

bool Neighbors::IsPermanent(raft::NodeId node) const {
  const std::lock_guard lock(mutex_);
  return all_ || permanent_.contains(node);
}

bool Neighbors::IsThere(raft::NodeId node) const {
  if (node == options_.self || transport_->Connected(node)) return true;
  if (all_) return false;
  const std::lock_guard lock(mutex_);
  // What this server cannot connect to is of no use to it.
  const auto demand = demands_.find(node);
  return (demand == demands_.end() ||
          now_ms_ - demand->second.first_ms <= kHoldMs) &&
         IsReported(node);
}

Neighbors::Roster Neighbors::Hosts() const {
  Roster hosts = OwnRoster();
  const std::lock_guard lock(mutex_);
  for (const auto& [member, roster] : rosters_) {
    if (transport_->Connected(member))
      hosts.insert(roster.begin(), roster.end());
  }
  hosts.erase(options_.self);
  return hosts;
}

}  // namespace kv739::server
