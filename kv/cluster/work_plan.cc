#include "kv/cluster/work_plan.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "kv/cluster/ring.h"

namespace kv739::kv {
namespace {

constexpr double kTooMuch = 1.3;  // of the mean
// As far as a group is filled; one busy slot may not fit below the mean.
constexpr double kWellFilled = 1.1;
constexpr double kLeastProcessors = 0.5;
// Of the mean: less is not worth a move.
constexpr double kLeastGain = 0.02;
// A group keeps few slots from here on; lower than where it began to give.
constexpr double kStillBusy = 0.8;
constexpr double kBusySlots = 1.1;  // of the work of a slot on average
constexpr double kLeastWork = 300;  // of the whole cluster

struct Held {
  const GroupWork* work = nullptr;
  std::vector<Slot> slots;
};

// By group; empty when something is not known or is about to change.
std::vector<Held> HeldBy(const ClusterMap& map,
                         const std::vector<GroupWork>& works,
                         const std::vector<raft::GroupId>& apart) {
  const auto is_apart = [&apart](raft::GroupId group) {
    return std::find(apart.begin(), apart.end(), group) != apart.end();
  };
  std::vector<Held> held;
  absl::flat_hash_map<raft::GroupId, size_t> position;
  for (const GroupInfo& group : map.groups) {
    if (group.state != GroupState::kServing || is_apart(group.id)) continue;
    const auto work = std::find_if(
        works.begin(), works.end(),
        [&](const GroupWork& one) { return one.group == group.id; });
    if (work == works.end()) return {};
    position[group.id] = held.size();
    held.push_back({&*work, {}});
  }
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (is_apart(map.slots[slot])) continue;
    const auto owner = position.find(map.slots[slot]);
    if (owner == position.end()) return {};
    held[owner->second].slots.push_back(static_cast<Slot>(slot));
  }
  return held;
}

size_t SharedSlots(const std::vector<Held>& held) {
  size_t slots = 0;
  for (const Held& group : held) slots += group.slots.size();
  return slots;
}

double AllWork(const std::vector<Held>& held) {
  double all = 0;
  for (const Held& group : held) all += group.work->work;
  return all;
}

// Slots of the group with their work, the busiest first. Those that nobody has
// named share the rest.
std::vector<std::pair<double, Slot>> ByWork(const Held& held) {
  std::vector<std::pair<double, Slot>> slots;
  double rest = held.work->work;
  size_t unnamed = held.slots.size();
  absl::flat_hash_map<Slot, double> named;
  for (const auto& [slot, work] : held.work->busiest) {
    if (!std::binary_search(held.slots.begin(), held.slots.end(), slot))
      continue;
    named[slot] = work;
    rest -= work;
    --unnamed;
  }
  const double each = unnamed == 0 ? 0 : std::max(0.0, rest) / unnamed;
  for (Slot slot : held.slots) {
    const auto known = named.find(slot);
    slots.emplace_back(known == named.end() ? each : known->second, slot);
  }
  std::stable_sort(
      slots.begin(), slots.end(),
      [](const auto& a, const auto& b) { return a.first > b.first; });
  return slots;
}

// Of `slots`, the busiest first, no more than `room`, which together do no more
// than `most`; only those that do more than `least` each. What they do.
double Take(const std::vector<std::pair<double, Slot>>& slots, size_t room,
            double most, double least, std::vector<Slot>* taken) {
  double left = most;
  for (const auto& [work, slot] : slots) {
    if (taken->size() == room || work <= least) break;
    if (work > left) continue;
    left -= work;
    taken->push_back(slot);
  }
  std::sort(taken->begin(), taken->end());
  return most - left;
}

}  // namespace

WorkPlan PlanWork(const ClusterMap& map, const std::vector<GroupWork>& works,
                  const std::vector<raft::GroupId>& apart) {
  const std::vector<Held> held = HeldBy(map, works, apart);
  const bool settled =
      std::all_of(held.begin(), held.end(),
                  [](const Held& group) { return group.work->settled; });
  if (held.size() < 2 || !settled || !map.moves.empty()) return {};
  const auto [to, from] = std::minmax_element(
      held.begin(), held.end(),
      [](const Held& a, const Held& b) { return a.work->work < b.work->work; });
  const double mean = AllWork(held) / static_cast<double>(held.size());
  if (from->work->work <= kTooMuch * mean ||
      from->work->processors < kLeastProcessors) {
    return {};
  }
  const double most =
      std::min(from->work->work - mean, kWellFilled * mean - to->work->work);
  const std::vector<std::pair<double, Slot>> slots = ByWork(*from);
  SlotSet set{from->work->group, to->work->group, {}};

  // As long as busy slots do it, the groups have equal numbers of them.
  const SlotBounds bounds = BoundsOf(held.size(), SharedSlots(held));
  const size_t spare = std::min(
      {from->slots.size() - std::min(from->slots.size(), bounds.least),
       bounds.most - std::min(to->slots.size(), bounds.most), kMaxSlotsOfMove});
  const double average = from->work->work / slots.size();
  if (Take(slots, spare, most, average, &set.slots) >= most / 2) {
    return {set, std::nullopt};
  }
  set.slots.clear();
  const size_t least = SharedSlots(held) / held.size() / 8;
  const size_t room =
      std::min(from->slots.size() - std::min(from->slots.size(), least),
               kMaxSlotsOfMove);
  if (Take(slots, room, most, 0, &set.slots) >= kLeastGain * mean) {
    return {set, std::nullopt};
  }
  WorkPlan none;
  if (slots.front().first > most) none.alone = slots.front().second;
  return none;
}

std::optional<raft::GroupId> NeedsMoreLeaders(
    const ClusterMap& map, const std::vector<GroupWork>& works,
    double processors) {
  // A processor does this much even by unary calls. With less it is busy with
  // files or snapshots, as the followers are.
  constexpr double kLeastWorkOfAProcessor = 20'000;
  if (map.groups_per_five != 1) return std::nullopt;
  std::set<std::string> hosts;
  for (const auto& [id, places] : map.Places()) {
    if (!hosts.insert(map.FindNode(id)->Host()).second) {
      return std::nullopt;
    }
  }
  for (const GroupWork& group : works) {
    const bool spread = std::none_of(
        group.busiest.begin(), group.busiest.end(),
        [&](const auto& slot) { return 2 * slot.second > group.work; });
    if (group.settled && spread && group.reads >= 0.9 * group.work &&
        group.processors >= processors &&
        group.work >= processors * kLeastWorkOfAProcessor) {
      return group.group;
    }
  }
  return std::nullopt;
}

std::vector<raft::GroupId> BusyWithFew(
    const ClusterMap& map, const std::vector<GroupWork>& works,
    std::vector<raft::GroupId> before,
    const std::vector<raft::GroupId>& apart) {
  const std::vector<Held> held = HeldBy(map, works, apart);
  if (held.size() < 2) return {};
  const double all = AllWork(held);
  if (all < kLeastWork) return before;
  const SlotBounds bounds = BoundsOf(held.size(), SharedSlots(held));
  const double mean = all / static_cast<double>(held.size());
  std::vector<raft::GroupId> few;
  for (const Held& group : held) {
    const size_t slots = group.slots.size();
    if (slots > 0 && slots < bounds.least &&
        group.work->work >= kStillBusy * mean &&
        group.work->work / slots >= kBusySlots * all / SharedSlots(held)) {
      few.push_back(group.work->group);
    }
  }
  return few;
}

}  // namespace kv739::kv
