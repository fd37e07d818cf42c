#include "kv/directory/recovery_change.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/format/records.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

template <typename T>
bool IsAscending(const std::vector<T>& list) {
  return absl::c_adjacent_find(list, std::greater_equal<>()) == list.end();
}

template <typename T>
void AddOnce(std::vector<T>* sorted, T value) {
  const auto place = absl::c_lower_bound(*sorted, value);
  if (place == sorted->end() || *place != value) sorted->insert(place, value);
}

absl::Status OutdatedPlan(absl::string_view why) {
  return absl::FailedPreconditionError(absl::StrCat(
      "the plan is outdated: ", why, "; run `kv739 recover plan` again"));
}

// The step kBegin.
class RecoveryStart {
 public:
  RecoveryStart(const ChangeRecovery& change, ClusterMap* map)
      : order_(change.order), floor_(change.floor), map_(*map) {}

  absl::Status Run() {
    absl::Status status = Check();
    if (!status.ok()) return status;
    Record();
    RemoveGroups();
    for (NodeInfo& node : map_.nodes) {
      if (order_.IsLost(node.id)) node.state = NodeState::kLeft;
    }
    std::vector<size_t> sizes;
    sizes.reserve(map_.groups.size());
    for (GroupInfo& group : map_.groups) {
      sizes.push_back(KV739_PLANTED(M12_recovery_refills_to_five)
                          ? 5
                          : std::max(group.target.size(), kSmallestGroup));
      const BrokenGroup* const broken = order_.Find(group.id);
      broken != nullptr ? Reseed(broken->seed, &group) : DropLost(&group);
    }
    CancelWaitingRemovals();
    std::vector<Candidate> candidates = map_.Candidates();
    absl::c_stable_sort(candidates, [](const auto& a, const auto& b) {
      return a.places < b.places;
    });
    for (size_t n = 0; n < sizes.size(); ++n) {
      Fill(sizes[n], &candidates, &map_.groups[n]);
    }
    const BrokenGroup* const metadata = order_.Find(kDirectoryGroup);
    if (metadata != nullptr && metadata->empty) Borrow(&map_.groups.front());
    return absl::OkStatus();
  }

 private:
  absl::Status Check() const {
    if (order_.number <= map_.recovery.order.number) {
      return OutdatedPlan("another recovery has begun");
    }
    for (const BrokenGroup& group : order_.groups) {
      const NodeInfo* const seed = map_.FindNode(group.seed);
      if (group.seed && (seed == nullptr || seed->state == NodeState::kLeft)) {
        return OutdatedPlan("a chosen server has left the cluster");
      }
    }
    return CheckRecoveryOrder(order_);
  }

  void Record() {
    RecoveryState& state = map_.recovery;
    state.order = order_;
    state.stage = RecoveryState::Stage::kBegun;
    state.floor = std::max(state.floor, floor_);
    for (const BrokenGroup& group : order_.groups) {
      AddOnce(&state.closed, group.id);
    }
    if (state.earlier_generations.size() == kMaxEarlierGenerations) {
      state.earlier_generations.erase(state.earlier_generations.begin());
    }
    state.earlier_generations.push_back(map_.generation);
    map_.generation = order_.id;
    map_.epoch += kRecoveryJump;
    map_.moves_started += kRecoveryJump;
    map_.moves.clear();
    // What it had written may be lost.
    if (map_.restore.running) map_.restore.running->next_slot = 0;
    if (Standby& standby = map_.restore.standby; standby.follows()) {
      standby.ClearReached();
      ++standby.term;
    }
  }

  void RemoveGroups() {
    // The lost log of group 0 may have formed more groups.
    constexpr uint64_t kSkippedGroupIds = 1000;
    map_.next_group = std::min(
        kMaxGroupId + 1,
        map_.NextGroup().value() +
            (order_.Find(kDirectoryGroup) != nullptr ? kSkippedGroupIds : 0));
    std::erase_if(map_.groups, [this](const GroupInfo& group) {
      const BrokenGroup* const broken = order_.Find(group.id);
      return broken != nullptr && !broken->seed;
    });
    // Until kAssign. Group 0 does not serve them, because its table lacks them.
    for (raft::GroupId& owner : map_.slots) {
      if (map_.FindGroup(owner) == nullptr) owner = kDirectoryGroup;
    }
  }

  bool IsActive(raft::NodeId id) const {
    return map_.FindNode(id)->state == NodeState::kActive;
  }

  void Reseed(raft::NodeId seed, GroupInfo* group) const {
    std::vector<raft::NodeId> target = {seed};
    const size_t size = std::max<size_t>(group->target.size(), map_.group_size);
    for (const auto* list : {&group->target, &group->members}) {
      for (const raft::NodeId id : *list) {
        if (IsActive(id) && target.size() < size) AddOnce(&target, id);
      }
    }
    group->members = {seed};
    group->target = std::move(target);
    group->settled = order_.start.index;
    group->withdrawn.clear();
    group->automatic = false;
  }

  void DropLost(GroupInfo* group) const {
    const auto lost = [this](raft::NodeId id) { return order_.IsLost(id); };
    if (absl::c_none_of(group->target, lost)) return;
    std::vector<raft::NodeId> target = group->target;
    std::erase_if(target, lost);
    // A member that was to go stays, if the group would be too small.
    for (const raft::NodeId id : group->members) {
      if (!lost(id) && target.size() < kSmallestGroup) AddOnce(&target, id);
    }
    if (target.empty()) return;  // its leader has yet to report its voters
    for (const raft::NodeId id : group->target) {
      if (!lost(id) || absl::c_binary_search(group->members, id)) continue;
      AddOnce(&group->withdrawn, id);
      group->withdrawn_at = map_.epoch;
    }
    group->target = std::move(target);
    group->automatic = false;
  }

  // They count on servers and groups that may be gone.
  void CancelWaitingRemovals() {
    for (GroupInfo& group : map_.groups) {
      group.planned.clear();
      if (group.state == GroupState::kDraining) continue;
      for (NodeInfo& node : map_.nodes) {
        if (node.state == NodeState::kLeaving &&
            absl::c_binary_search(group.target, node.id)) {
          node.state = NodeState::kActive;
        }
      }
    }
  }

  // Siblings take the same candidates, because the order stays.
  void Fill(size_t size, std::vector<Candidate>* candidates,
            GroupInfo* group) const {
    if (group->state == GroupState::kDraining) return;
    for (Candidate& candidate : *candidates) {
      if (group->target.size() >= size) return;
      if (candidate.places >= map_.groups_per_five ||
          group->Concerns(candidate.id)) {
        continue;
      }
      AddOnce(&group->target, candidate.id);
      ++candidate.places;
    }
  }

  // The cluster map must not depend on one disk until new servers join.
  void Borrow(GroupInfo* group) const {
    for (const NodeInfo& node : map_.nodes) {
      if (group->target.size() >= kSmallestGroup) return;
      if (node.state == NodeState::kActive) AddOnce(&group->target, node.id);
    }
  }

  const RecoveryOrder& order_;
  const Version floor_;
  ClusterMap& map_;
};

absl::Status AssignOwners(const ChangeRecovery& change, ClusterMap* map) {
  if (change.owners.size() != kSlotCount ||
      !absl::c_all_of(change.owners, [map](raft::GroupId owner) {
        return map->FindGroup(owner) != nullptr;
      })) {
    return absl::InvalidArgumentError("a slot is assigned to no group");
  }
  map->slots = change.owners;
  for (const Slot slot : change.slots) AddOnce(&map->restore.lost_slots, slot);
  map->recovery.stage = RecoveryState::Stage::kAssigned;
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckRecoveryOrder(const RecoveryOrder& order) {
  constexpr uint64_t kLimit = raft::kNumberLimit / 2;
  bool sound = order.number != 0 && order.number < kLimit && order.id != 0 &&
               order.start.term && order.start.term.value() < kLimit &&
               order.start.index && order.start.index.value() < kLimit &&
               order.lost.size() <= kMaxNodes && IsAscending(order.lost) &&
               order.groups.size() <= kSlotCount;
  const BrokenGroup* before = nullptr;
  for (const BrokenGroup& group : order.groups) {
    sound = sound && group.id.value() <= kMaxGroupId &&
            (before == nullptr || before->id < group.id) &&
            !order.IsLost(group.seed) &&
            (group.id == kDirectoryGroup ? static_cast<bool>(group.seed)
                                         : !group.empty);
    before = &group;
  }
  return sound ? absl::OkStatus()
               : absl::InvalidArgumentError("malformed plan of a recovery");
}

absl::Status CheckRecoveryState(const ClusterMap& map) {
  const RecoveryState& state = map.recovery;
  if (state == RecoveryState()) return absl::OkStatus();
  if (!IsAscending(state.closed) ||
      (!state.running() && !state.closed.empty()) ||
      state.earlier_generations.size() > kMaxEarlierGenerations ||
      !CheckRecoveryOrder(state.order).ok()) {
    return absl::InvalidArgumentError("malformed map: invalid recovery");
  }
  return absl::OkStatus();
}

absl::Status ApplyRecoveryChange(const ChangeRecovery& change,
                                 ClusterMap* map) {
  using Stage = RecoveryState::Stage;
  if (!IsAscending(change.slots) ||
      (!change.slots.empty() && change.slots.back() >= kSlotCount)) {
    return absl::InvalidArgumentError("malformed list of lost slots");
  }
  RecoveryState& state = map->recovery;
  if (change.order.id != state.order.id) {
    return change.step == ChangeRecovery::Step::kBegin
               ? RecoveryStart(change, map).Run()
               : OutdatedPlan("another recovery has begun");
  }
  if (change.step == ChangeRecovery::Step::kAssign &&
      state.stage == Stage::kBegun) {
    return AssignOwners(change, map);
  }
  if (change.step == ChangeRecovery::Step::kFinish &&
      state.stage == Stage::kAssigned) {
    state.stage = Stage::kDone;
    state.closed.clear();
  }
  if (change.step != ChangeRecovery::Step::kOpen) return absl::OkStatus();
  if (state.running() || map->restore.running) {
    return absl::FailedPreconditionError(
        state.running()
            ? "a recovery is in progress; finish it with `kv739 recover apply`"
            : "a restore is in progress; finish or abandon it first");
  }
  std::erase_if(map->restore.lost_slots, [&change](Slot slot) {
    return absl::c_binary_search(change.slots, slot);
  });
  return absl::OkStatus();
}

raft::NodeId FindBorrowedServer(const ClusterMap& map) {
  const GroupInfo* const metadata = map.FindGroup(kDirectoryGroup);
  if (map.recovery.order.number == 0 || metadata == nullptr) return {};
  for (const raft::NodeId id : metadata->target) {
    const auto places = absl::c_count_if(map.groups, [id](const auto& group) {
      return group.state != GroupState::kDraining &&
             absl::c_binary_search(group.target, id);
    });
    if (static_cast<size_t>(places) > map.groups_per_five) return id;
  }
  return {};
}

}  // namespace kv739::kv
