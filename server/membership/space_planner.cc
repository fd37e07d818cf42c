#include "server/membership/space_planner.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Balancing does not cut a set down to fewer slots.
constexpr size_t kFewestSlotsToBalance = 16;
// The first wait after an abort is this part of hold_ticks, the longest that
// many times hold_ticks.
constexpr uint64_t kFirstBackoffPart = 20;
constexpr uint64_t kLongestBackoffFactor = 6;

bool IsInState(const kv::ClusterMap& map, raft::GroupId id,
               kv::GroupState state) {
  const kv::GroupInfo* group = map.FindGroup(id);
  return group != nullptr && group->state == state;
}

bool IsMoving(const kv::ClusterMap& map, kv::Slot slot) {
  return absl::c_any_of(map.moves, [slot](const kv::SlotMove& move) {
    return absl::c_binary_search(move.slots, slot);
  });
}

// The group's largest slots that together hold `bytes`, or else all of them.
std::vector<kv::Slot> LargestSlots(const kv::ClusterMap& map,
                                   raft::GroupId group,
                                   const ClusterSpace& space, int64_t bytes) {
  std::vector<kv::Slot> slots;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (map.slots[slot] == group) slots.push_back(static_cast<kv::Slot>(slot));
  }
  absl::c_stable_sort(slots, [&space](kv::Slot a, kv::Slot b) {
    return space.slots[a] > space.slots[b];
  });
  size_t count = 0;
  while (count < slots.size() && bytes > 0) {
    bytes -= space.slots[slots[count++]];
  }
  slots.resize(count);
  return slots;
}

}  // namespace

void SpacePlanner::Look(const kv::ClusterMap& map, ClusterSpace space,
                        absl::FunctionRef<bool(raft::NodeId)> is_there,
                        uint64_t now) {
  now_ = now;
  std::map<raft::NodeId, uint64_t> unreported;
  for (const kv::NodeInfo& node : map.nodes) {
    if (space.servers.contains(node.id) || !is_there(node.id)) continue;
    const auto since = unreported_since_.find(node.id);
    unreported[node.id] =
        since == unreported_since_.end() ? now : since->second;
  }
  unreported_since_ = std::move(unreported);
  const auto left = [&map](const auto& entry) {
    return map.FindNode(entry.first) == nullptr;
  };
  const auto stopped_serving = [&map](const auto& entry) {
    return !IsInState(map, entry.first, kv::GroupState::kServing);
  };
  std::erase_if(shortages_, left);
  MarkShortages(&space);
  budget_ = SpaceBudget(map, std::move(space));
  NoticeAborts(map);
  for (const kv::GroupInfo& group : map.groups) PlanRelief(map, group);
  std::erase_if(backoffs_, stopped_serving);
  std::erase_if(reliefs_, stopped_serving);
}

void SpacePlanner::MarkShortages(ClusterSpace* space) {
  for (auto& [node, server] : space->servers) {
    if (server.shortages > 0 && shortages_[node].reports != server.shortages) {
      shortages_[node] = {server.shortages, now_};
    }
    const auto shortage = shortages_.find(node);
    server.recently_short =
        shortage != shortages_.end() &&
        now_ - shortage->second.seen_at < options_.hold_ticks;
  }
}

void SpacePlanner::NoticeAborts(const kv::ClusterMap& map) {
  const auto was_short = [this](raft::NodeId node) {
    const auto server = budget_.space().servers.find(node);
    return server != budget_.space().servers.end() &&
           server->second.recently_short;
  };
  for (const kv::SlotMove& move : moves_) {
    const kv::GroupInfo* to = map.FindGroup(move.to);
    if (to == nullptr || map.FindMove(move.id) != nullptr) continue;
    if (map.OwnerOf(move.slots.front()) == move.to) {
      backoffs_.erase(move.to);
    } else if (!move.cancelled && !BacksOff(move.to) &&
               (absl::c_any_of(to->members, was_short) ||
                absl::c_any_of(to->target, was_short)) &&
               !KV739_PLANTED(D7_aborted_move_starts_again)) {
      Backoff& backoff = backoffs_[move.to];
      backoff.ticks =
          std::clamp(2 * backoff.ticks, options_.hold_ticks / kFirstBackoffPart,
                     options_.hold_ticks * kLongestBackoffFactor);
      backoff.until = now_ + backoff.ticks;
    }
  }
  moves_ = map.moves;
}

bool SpacePlanner::BacksOff(raft::GroupId group) const {
  const auto backoff = backoffs_.find(group);
  return backoff != backoffs_.end() && now_ < backoff->second.until;
}

void SpacePlanner::PlanRelief(const kv::ClusterMap& map,
                              const kv::GroupInfo& group) {
  const ClusterSpace& space = budget_.space();
  const bool relieves = reliefs_.contains(group.id);
  raft::NodeId worst;
  int64_t excess = 0;
  for (raft::NodeId node : group.members) {
    const auto server = space.servers.find(node);
    // A server that is being replaced gets all its space back anyway.
    if (server == space.servers.end() ||
        !absl::c_binary_search(group.target, node)) {
      continue;
    }
    const ServerSpace& disk = server->second.disk;
    if ((relieves || IsShort(disk)) && ExcessBytes(disk) > excess) {
      excess = ExcessBytes(disk);
      worst = node;
    }
  }
  if (!worst || KV739_PLANTED(D7_full_group_keeps_its_slots)) {
    reliefs_.erase(group.id);
    return;
  }
  Relief& relief = reliefs_[group.id];
  relief.server = worst;
  if (!relief.slots.empty()) relief.again_at = now_ + options_.settle_ticks;
  std::erase_if(relief.slots,
                [&](kv::Slot slot) { return map.OwnerOf(slot) != group.id; });
  const ClusterSpace::Server& server = space.servers.at(worst);
  const bool worse = 2 * server.disk.free < relief.free;
  if (!relief.slots.empty() || !IsShort(server.disk) ||
      (now_ < relief.again_at && !worse)) {
    return;
  }
  // Each of the server's groups gives its part.
  const auto groups =
      static_cast<int64_t>(std::max<size_t>(1, server.replicas.size()));
  relief.slots =
      LargestSlots(map, group.id, space, (excess + groups - 1) / groups);
  relief.free = server.disk.free;
}

std::vector<kv::SlotSet> SpacePlanner::Plan(
    const kv::ClusterMap& map, const std::vector<raft::GroupId>& keep) {
  if (map.epoch != even_epoch_ || keep != even_keep_) {
    even_plan_ = kv::PlanSlots(map, keep);
    even_epoch_ = map.epoch;
    even_keep_ = keep;
  }
  limited_.clear();
  std::vector<kv::SlotSet> plan = even_plan_;
  std::vector<raft::GroupId> apart = keep;
  // Each round sets at least one more group apart.
  while (true) {
    std::map<raft::GroupId, bool> receives;
    for (const kv::SlotSet& set : plan) {
      bool& can = receives[set.to];
      can = can || Trim(map, set, /*promises=*/false).has_value();
    }
    const size_t before = limited_.size();
    for (const auto& [group, can] : receives) {
      if (can) continue;
      limited_.push_back(group);
      apart.push_back(group);
    }
    if (limited_.size() == before) break;
    plan = kv::PlanSlots(map, apart);
  }
  absl::c_sort(limited_);
  return plan;
}

std::optional<kv::SlotSet> SpacePlanner::Fit(const kv::ClusterMap& map,
                                             const kv::SlotSet& set) const {
  return Trim(map, set, /*promises=*/true);
}

std::optional<kv::SlotSet> SpacePlanner::Trim(const kv::ClusterMap& map,
                                              const kv::SlotSet& set,
                                              bool promises) const {
  const kv::GroupInfo* to = map.FindGroup(set.to);
  if (to == nullptr || BacksOff(set.to)) return std::nullopt;
  // The slots of a draining group cannot go back, and all of them must move.
  const bool drains = IsInState(map, set.from, kv::GroupState::kDraining);
  const SpaceBudget::Capacity capacity = budget_.CapacityOf(*to, !drains);
  int64_t left = promises ? capacity.bytes : capacity.before_promises;
  kv::SlotSet part{set.from, set.to, {}};
  for (kv::Slot slot : set.slots) {
    const int64_t bytes = budget_.space().slots[slot];
    if (bytes > left) continue;
    left -= bytes;
    part.slots.push_back(slot);
  }
  const size_t fewest = drains || reliefs_.contains(set.from)
                            ? 1
                            : std::min(set.slots.size(), kFewestSlotsToBalance);
  if (part.slots.size() < fewest) return std::nullopt;
  return part;
}

raft::NodeId SpacePlanner::Awaited(const kv::ClusterMap& map,
                                   const kv::SlotSet& set) const {
  for (const auto& [node, since] : unreported_since_) {
    if (now_ - since >= options_.report_ticks) continue;
    for (raft::GroupId id : {set.from, set.to}) {
      const kv::GroupInfo* group = map.FindGroup(id);
      if (group != nullptr && group->Concerns(node)) return node;
    }
  }
  return {};
}

std::optional<kv::SlotSet> SpacePlanner::Relieve(
    const kv::ClusterMap& map,
    absl::FunctionRef<bool(const kv::SlotSet&)> may_start) const {
  if (reliefs_.empty()) return std::nullopt;
  std::map<raft::GroupId, size_t> owned;
  for (raft::GroupId owner : map.slots) ++owned[owner];
  std::set<std::pair<size_t, raft::GroupId>> by_slots;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.state != kv::GroupState::kServing) continue;
    if (!reliefs_.contains(group.id))
      by_slots.emplace(owned[group.id], group.id);
  }
  for (const auto& [group, relief] : reliefs_) {
    kv::SlotSet set{group, {}, {}};
    for (kv::Slot slot : relief.slots) {
      if (set.slots.size() == kv::kMaxSlotsOfMove) break;
      if (!IsMoving(map, slot)) set.slots.push_back(slot);
    }
    absl::c_sort(set.slots);
    for (const auto& [slots, to] : by_slots) {
      set.to = to;
      std::optional<kv::SlotSet> part = Fit(map, set);
      if (part && may_start(*part)) return part;
    }
  }
  return std::nullopt;
}

std::string SpacePlanner::Describe(const kv::ClusterMap& map) const {
  // A single group has no alternative, and the disk alerts cover it.
  if (map.groups.size() < 2) return "";
  const ClusterSpace& space = budget_.space();
  std::vector<std::string> notes;
  for (const auto& [group, relief] : reliefs_) {
    if (absl::c_binary_search(limited_, group)) continue;
    notes.push_back(absl::StrCat("group ", group.value(),
                                 " is short of disk space (",
                                 space.DescribeFree(map, relief.server), ")"));
  }
  for (raft::GroupId id : limited_) {
    const raft::NodeId server =
        budget_.CapacityOf(*map.FindGroup(id), /*cautious=*/true).server;
    notes.push_back(absl::StrCat(
        "group ", id.value(), " gets no more slots for lack of disk space (",
        BacksOff(id) ? "a move to it ran out of space and was aborted"
                     : space.DescribeFree(map, server),
        ")"));
  }
  constexpr size_t kMostNotes = 3;
  if (notes.size() > kMostNotes) {
    const size_t more = notes.size() - (kMostNotes - 1);
    notes.resize(kMostNotes - 1);
    notes.push_back(absl::StrCat(more, " more groups lack disk space"));
  }
  return absl::StrJoin(notes, "; ");
}

}  // namespace kv739::server
