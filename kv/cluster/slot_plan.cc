#include "kv/cluster/slot_plan.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <tuple>
#include <utility>

#include "kv/cluster/ring.h"

namespace kv739::kv {

std::vector<SlotSet> PlanSlots(const ClusterMap& map,
                               const std::vector<raft::GroupId>& few) {
  std::vector<raft::GroupId> takers;
  for (const GroupInfo& group : map.groups) {
    const bool takes = group.state == GroupState::kServing &&
                       std::find(few.begin(), few.end(), group.id) == few.end();
    if (takes) takers.push_back(group.id);
  }
  if (takers.empty()) return {};
  std::vector<raft::GroupId> owners = map.slots;
  for (const SlotMove& move : map.moves) {
    if (move.cancelled) continue;
    for (Slot slot : move.slots) owners[slot] = move.to;
  }
  if (AreBalanced(owners, takers, few)) return {};
  const std::vector<raft::GroupId> wanted =
      ReassignSlots(owners, std::move(takers), few);
  std::map<std::pair<raft::GroupId, raft::GroupId>, std::vector<Slot>> pairs;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (owners[slot] == wanted[slot]) continue;
    pairs[{owners[slot], wanted[slot]}].push_back(static_cast<Slot>(slot));
  }

  std::vector<std::pair<size_t, SlotSet>> sets;  // with all of their pair
  for (const auto& [pair, slots] : pairs) {
    for (size_t first = 0; first < slots.size(); first += kMaxSlotsOfMove) {
      const size_t end = std::min(first + kMaxSlotsOfMove, slots.size());
      SlotSet set{pair.first,
                  pair.second,
                  {slots.begin() + first, slots.begin() + end}};
      sets.emplace_back(slots.size(), std::move(set));
    }
  }
  const auto rank = [&map](const std::pair<size_t, SlotSet>& entry) {
    const GroupInfo* from = map.FindGroup(entry.second.from);
    const bool goes = from != nullptr && from->state == GroupState::kDraining;
    return std::tuple(!goes, -static_cast<int64_t>(entry.first));
  };
  std::stable_sort(sets.begin(), sets.end(), [&](const auto& a, const auto& b) {
    return rank(a) < rank(b);
  });
  std::vector<SlotSet> plan;
  plan.reserve(sets.size());
  for (auto& [all, set] : sets) plan.push_back(std::move(set));
  return plan;
}

std::optional<SlotSet> PlanSizes(const ClusterMap& map,
                                 const std::vector<uint64_t>& sizes,
                                 uint64_t least,
                                 const std::vector<raft::GroupId>& apart) {
  constexpr uint64_t kPart = 5;  // of the mean: 20 %
  if (sizes.size() != kSlotCount || !map.moves.empty()) return std::nullopt;
  struct Held {
    raft::GroupId group;
    uint64_t bytes = 0;
    std::vector<Slot> slots;
  };
  const auto is_apart = [&apart](raft::GroupId group) {
    return std::find(apart.begin(), apart.end(), group) != apart.end();
  };
  std::vector<Held> held;
  for (const GroupInfo& group : map.groups) {
    if (group.state == GroupState::kServing && !is_apart(group.id)) {
      held.push_back({group.id, 0, {}});
    }
  }
  uint64_t all = 0;
  size_t shared = 0;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (is_apart(map.slots[slot])) continue;
    ++shared;
    const auto owner = std::find_if(
        held.begin(), held.end(),
        [&](const Held& group) { return group.group == map.slots[slot]; });
    if (owner == held.end()) return std::nullopt;  // of a group that is to go
    owner->bytes += sizes[slot];
    owner->slots.push_back(static_cast<Slot>(slot));
    all += sizes[slot];
  }
  if (held.size() < 2) return std::nullopt;
  const auto by_bytes = [](const Held& a, const Held& b) {
    return a.bytes < b.bytes;
  };
  const auto [to, from] =
      std::minmax_element(held.begin(), held.end(), by_bytes);
  const uint64_t mean = all / held.size();
  const uint64_t over = from->bytes - std::min(from->bytes, mean);
  const uint64_t under = mean - std::min(to->bytes, mean);
  if (std::max(over, under) <= std::max(mean / kPart, least)) {
    return std::nullopt;
  }
  const SlotBounds bounds = BoundsOf(held.size(), shared);
  size_t room =
      std::min(from->slots.size() - std::min(from->slots.size(), bounds.least),
               bounds.most - std::min(to->slots.size(), bounds.most));
  room = std::min(room, kMaxSlotsOfMove);
  uint64_t left = std::min(over, under);
  std::stable_sort(from->slots.begin(), from->slots.end(),
                   [&](Slot a, Slot b) { return sizes[a] > sizes[b]; });
  SlotSet set{from->group, to->group, {}};
  for (Slot slot : from->slots) {
    // Smaller ones would take the room of large ones that go elsewhere.
    const bool large = sizes[slot] > from->bytes / from->slots.size();
    if (set.slots.size() == room || !large) break;
    if (sizes[slot] > left) continue;
    left -= sizes[slot];
    set.slots.push_back(slot);
  }
  if (set.slots.empty()) return std::nullopt;
  std::sort(set.slots.begin(), set.slots.end());
  return set;
}

}  // namespace kv739::kv
