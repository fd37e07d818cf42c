#include "server/membership/map_spreader.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "kv/directory/directory.h"

namespace kv739::server {
namespace {

// Adds the servers of each group that differs in `other`, or has a move that
// does.
void AddAffected(const kv::ClusterMap& map, const kv::ClusterMap& other,
                 std::set<raft::NodeId>* nodes) {
  const auto add = [nodes](const kv::GroupInfo* group) {
    if (group == nullptr) return;
    nodes->insert(group->members.begin(), group->members.end());
    nodes->insert(group->target.begin(), group->target.end());
  };
  for (const kv::GroupInfo& group : map.groups) {
    const kv::GroupInfo* const same = other.FindGroup(group.id);
    if (same == nullptr || *same != group) add(&group);
  }
  for (const kv::SlotMove& move : map.moves) {
    const kv::SlotMove* const same = other.FindMove(move.id);
    if (same != nullptr && *same == move) continue;
    add(map.FindGroup(move.from));
    add(map.FindGroup(move.to));
  }
}

}  // namespace

void MapSpreader::OnPeerEpoch(raft::NodeId peer, uint64_t epoch) {
  const MapHolder::Map map = maps_->Get();
  {
    const std::lock_guard lock(mutex_);
    peers_[peer] = {epoch, ticks_ + map->nodes.size() / kServersPerPauseTick};
    if (epoch < map->epoch)
      idle_until_ = std::min(idle_until_, peers_[peer].next_turn);
  }
  if (epoch >= map->epoch || IsLarge(*map)) return;
  transport_->SendToNode(peer,
                         {NodeMessage::Kind::kMap, kv::EncodeClusterMap(*map)});
}

void MapSpreader::Spread() {
  const MapHolder::Map map = maps_->Get();
  std::vector<raft::NodeId> behind;
  {
    const std::lock_guard lock(mutex_);
    const MapHolder::Map before = std::exchange(spread_, map);
    std::set<raft::NodeId> affected;
    AddAffected(*map, *before, &affected);
    AddAffected(*before, *map, &affected);
    for (const auto& [id, peer] : peers_) {
      if (peer.epoch < map->epoch &&
          (!IsLarge(*map) || affected.contains(id))) {
        behind.push_back(id);
      }
    }
  }
  Send(*map, behind);
}

std::vector<raft::NodeId> MapSpreader::TakeTurns(uint64_t epoch) {
  std::vector<raft::NodeId> turns;
  if (std::exchange(idle_epoch_, epoch) == epoch && ticks_ < idle_until_)
    return turns;
  idle_until_ = ticks_ + kRepeatTicks;
  auto next = peers_.upper_bound(last_turn_);
  for (size_t left = peers_.size(); left > 0 && turns.size() < kTurnsPerTick;
       --left, ++next) {
    if (next == peers_.end()) next = peers_.begin();
    auto& [id, peer] = *next;
    if (peer.epoch >= epoch || !transport_->Connected(id)) continue;
    if (peer.next_turn <= ticks_) {
      peer.next_turn = ticks_ + kRepeatTicks;
      turns.push_back(last_turn_ = id);
    }
    idle_until_ = std::min(idle_until_, peer.next_turn);
  }
  if (turns.size() == kTurnsPerTick) idle_until_ = 0;
  return turns;
}

void MapSpreader::Send(const kv::ClusterMap& map,
                       const std::vector<raft::NodeId>& peers) {
  std::string encoded;
  for (const raft::NodeId peer : peers) {
    if (peer == self_ || !transport_->Connected(peer)) continue;
    if (encoded.empty()) encoded = kv::EncodeClusterMap(map);
    transport_->SendToNode(peer, {NodeMessage::Kind::kMap, encoded});
  }
}

void MapSpreader::Tick() {
  const MapHolder::Map map = maps_->Get();
  std::vector<raft::NodeId> turns;
  bool repeats = false;
  {
    const std::lock_guard lock(mutex_);
    repeats = ++ticks_ % kRepeatTicks == 0;
    if (repeats) {
      // Who is forgotten by the map need not be remembered here.
      std::erase_if(peers_, [&](const auto& known) {
        return map->FindNode(known.first) == nullptr;
      });
    }
    if (IsLarge(*map)) turns = TakeTurns(map->epoch);
  }
  Send(*map, turns);
  if (repeats && !IsLarge(*map)) Spread();
}

}  // namespace kv739::server
