#include "server/host/local_slots.h"

#include <algorithm>
#include <utility>

#include "kv/cluster/slot_route.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// `table` is that of the move's destination.
bool IsCutOver(const kv::SlotTable& table, const kv::SlotMove& move) {
  const kv::Slot slot = move.slots.front();
  return table.ended[slot] >= move.id && table.served[slot];
}

}  // namespace

void LocalSlots::Publish(raft::GroupId group,
                         std::shared_ptr<const kv::SlotTable> table,
                         uint64_t now_nanos) {
  const std::lock_guard lock(mutex_);
  Published& published = groups_[group];
  if (published.table == table) return;
  if (table == nullptr) {
    published = {};
    return;
  }
  std::map<uint64_t, uint64_t> fenced_at;
  for (const kv::SlotExport& outgoing : table->exports) {
    if (!outgoing.fenced) continue;
    const auto known = published.fenced_at.find(outgoing.move);
    fenced_at[outgoing.move] =
        known == published.fenced_at.end() ? now_nanos : known->second;
  }
  published = {std::move(table), std::move(fenced_at)};
}

void LocalSlots::Remove(raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  groups_.erase(group);
}

raft::GroupId LocalSlots::Route(const kv::ClusterMap& map,
                                kv::Slot slot) const {
  return kv::RouteSlot(map, slot, [this](const kv::SlotMove& move) {
    const std::lock_guard lock(mutex_);
    // A group without a table would serve any slot.
    const auto destination = groups_.find(move.to);
    if (destination == groups_.end() || destination->second.table == nullptr) {
      return false;
    }
    // A client that asks here without the source expects the destination, and a
    // follower that has not applied the cutover yet can name its leader.
    if (!groups_.contains(move.from)) return true;
    return IsCutOver(*destination->second.table, move) &&
           !KV739_PLANTED(H2_routing_waits_for_the_map);
  });
}

void LocalSlots::AddStats(const kv::ClusterMap& map, uint64_t now_nanos,
                          ReplicaStats* stats) const {
  const std::lock_guard lock(mutex_);
  const auto found = groups_.find(stats->group);
  if (found == groups_.end() || found->second.table == nullptr) return;
  for (const auto& [move, since] : found->second.fenced_at) {
    stats->fenced.push_back({move, now_nanos - std::min(now_nanos, since)});
  }
  for (const kv::SlotMove& move : map.moves) {
    if (move.to == stats->group && IsCutOver(*found->second.table, move)) {
      stats->taken_moves.push_back(move.id);
    }
  }
}

}  // namespace kv739::server
