#include "server/membership/cluster_planner.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "kv/cluster/ring.h"

namespace kv739::server {
namespace {

// Since when each of `now` is there; what is there no more is forgotten.
template <typename Id>
void KeepTimes(const std::vector<Id>& there, uint64_t now,
               std::map<Id, uint64_t>* since) {
  std::map<Id, uint64_t> kept;
  for (const Id& id : there) {
    const auto before = since->find(id);
    kept[id] = before == since->end() ? now : before->second;
  }
  *since = std::move(kept);
}

std::string ServerName(const kv::ClusterMap& map, raft::NodeId id) {
  const kv::NodeInfo* node = map.FindNode(id);
  return node != nullptr ? node->address.ToString() : "a server";
}

std::string SlotsText(size_t slots) {
  return absl::StrCat(slots, slots == 1 ? " slot" : " slots");
}

size_t SlotsOf(const std::vector<kv::SlotSet>& plan) {
  size_t slots = 0;
  for (const kv::SlotSet& set : plan) slots += set.slots.size();
  return slots;
}

bool HasMoves(const kv::ClusterMap& map, raft::GroupId group) {
  return std::any_of(map.moves.begin(), map.moves.end(),
                     [&](const kv::SlotMove& move) {
                       return move.from == group || move.to == group;
                     });
}

// So that a host that fails takes as few voters of one group as possible: of
// the hosts with the fewest chosen ones, and the first of the map among them.
std::vector<raft::NodeId> ChooseFive(const kv::ClusterMap& map,
                                     std::vector<raft::NodeId> spares) {
  std::map<std::string, size_t> used;  // by host
  std::vector<raft::NodeId> chosen;
  while (chosen.size() < kv::kFullGroup) {
    const auto best = std::min_element(
        spares.begin(), spares.end(), [&](raft::NodeId a, raft::NodeId b) {
          return used[map.FindNode(a)->address.host] <
                 used[map.FindNode(b)->address.host];
        });
    ++used[map.FindNode(*best)->address.host];
    chosen.push_back(*best);
    spares.erase(best);
  }
  std::sort(chosen.begin(), chosen.end());
  return chosen;
}

bool HasMajority(const ClusterPlanner::View& view, const kv::GroupInfo& group) {
  const size_t there =
      std::count_if(group.members.begin(), group.members.end(), view.is_there);
  return 2 * there > group.members.size();
}

}  // namespace

std::optional<kv::DirectoryChange> ClusterPlanner::Decide(const View& view) {
  if (view.term != term_) {
    // The times are of another leadership, and of what was seen in it.
    term_ = view.term;
    epoch_ = sent_epoch_ = 0;
    members_ = {};
    held_at_ = 0;
    changed_at_ = evened_at_ = view.now;
    worked_at_ = 0;
    few_.clear();
    gave_.clear();
    inherits_ = true;
    alone_.clear();
    spare_since_.clear();
    lost_since_.clear();
    empty_since_.clear();
  }
  if (view.map.feature_level < 1) {
    Say(PlannerState::kOff, "balancing starts after all servers are upgraded");
    return std::nullopt;
  }
  Remember(view);
  Change next = Next(view);
  if (!next) return std::nullopt;
  // It may be on its way still.
  if (sent_epoch_ == view.map.epoch &&
      view.now - sent_at_ < options_.repeat_ticks) {
    return std::nullopt;
  }
  sent_epoch_ = view.map.epoch;
  sent_at_ = view.now;
  return next;
}

void ClusterPlanner::Remember(const View& view) {
  const kv::ClusterMap& map = view.map;
  const std::vector<raft::GroupId> before = few_;
  if (map.epoch != epoch_ || view.now - worked_at_ >= options_.work_ticks) {
    LookAtWork(view);
  }
  if (map.epoch == epoch_ && few_ == before) return;
  epoch_ = map.epoch;
  Members members;
  for (const kv::NodeInfo& node : map.nodes) {
    members.nodes.emplace_back(node.id, node.state);
  }
  std::vector<raft::GroupId> empty;
  for (const kv::GroupInfo& group : map.groups) {
    members.groups.emplace_back(group.id, group.members);
    members.groups.emplace_back(group.id, group.target);
    if (group.state == kv::GroupState::kDraining && !HasMoves(map, group.id) &&
        std::find(map.slots.begin(), map.slots.end(), group.id) ==
            map.slots.end()) {
      empty.push_back(group.id);
    }
  }
  if (!(members == members_)) {
    members_ = std::move(members);
    changed_at_ = view.now;
  }
  KeepTimes(map.Spares(), view.now, &spare_since_);
  KeepTimes(empty, view.now, &empty_since_);
  if (map.balancing != kv::Balancing::kHeld) {
    held_at_ = 0;
  } else if (held_at_ == 0) {
    held_at_ = std::max<uint64_t>(1, view.now);
  }
  plan_ = kv::PlanSlots(map, few_);
}

// A group that is being filled must not stop there because it is busy: it was
// not asked to make room.
void ClusterPlanner::LookAtWork(const View& view) {
  worked_at_ = view.now;
  if (gave_.empty() && !inherits_) return;
  const kv::ClusterMap& map = view.map;
  const std::vector<kv::GroupWork> works = view.works();
  if (inherits_ && works.size() >= map.groups.size()) {
    // Which groups made room under another leader shows in their work.
    gave_ = kv::BusyWithFew(map, works, {});
    inherits_ = false;
  }
  few_ = kv::BusyWithFew(map, works, std::move(few_));
  const auto has = [](const std::vector<raft::GroupId>& groups,
                      raft::GroupId group) {
    return std::find(groups.begin(), groups.end(), group) != groups.end();
  };
  std::erase_if(few_, [&](raft::GroupId id) { return !has(gave_, id); });
  // Those that are calm get slots again, to the end.
  const size_t least = kv::BoundsOf(map.groups.size()).least;
  std::erase_if(gave_, [&](raft::GroupId id) {
    const auto slots =
        static_cast<size_t>(std::count(map.slots.begin(), map.slots.end(), id));
    return slots < least && !has(few_, id);
  });
}

std::string ClusterPlanner::Left(const View& view, uint64_t since,
                                 uint64_t ticks) const {
  const uint64_t gone = view.now - std::min(view.now, since);
  const uint64_t left = ticks - std::min(ticks, gone);
  return absl::StrCat((left * options_.tick_ms + 999) / 1000, " s");
}

ClusterPlanner::Change ClusterPlanner::Next(const View& view) {
  if (view.map.balancing == kv::Balancing::kPaused) {
    Say(PlannerState::kPaused, "balancing is paused (kv739 rebalance resume)");
    return std::nullopt;
  }
  if (held_at_ != 0) {
    Say(PlannerState::kHeld,
        absl::StrCat("a move was cancelled; balancing resumes in ",
                     Left(view, held_at_, options_.hold_ticks),
                     " (to resume now: kv739 rebalance resume)"));
    if (view.now - held_at_ < options_.hold_ticks) return std::nullopt;
    return kv::SetBalancing{kv::Balancing::kOn, /*if_held=*/true};
  }
  Say(PlannerState::kBalanced, alone_);
  for (const auto step :
       {&ClusterPlanner::BeginAgain, &ClusterPlanner::Close,
        &ClusterPlanner::Form, &ClusterPlanner::Move, &ClusterPlanner::Even}) {
    if (Change change = (this->*step)(view)) return change;
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::BeginAgain(const View& view) {
  std::vector<raft::GroupId> lost;
  for (const kv::GroupInfo& group : view.map.groups) {
    if (group.state != kv::GroupState::kForming) continue;
    Say(PlannerState::kForming,
        absl::StrCat("group ", group.id.value(), " is being formed"));
    if (group.unborn() || !HasMajority(view, group)) lost.push_back(group.id);
  }
  KeepTimes(lost, view.now, &lost_since_);
  for (const auto& [id, since] : lost_since_) {
    if (view.now - since < options_.lost_ticks) continue;
    // The one behind the server that began it, and so on.
    const kv::GroupInfo& group = *view.map.FindGroup(id);
    const std::vector<raft::NodeId>& target = group.target;
    const size_t before =
        std::lower_bound(target.begin(), target.end(), group.members.front()) -
        target.begin();
    for (size_t i = 1; i <= target.size(); ++i) {
      const raft::NodeId seed = target[(before + i) % target.size()];
      if (!view.is_there(seed)) continue;
      return kv::FormGroup{view.map.NextGroup(), seed, target, id};
    }
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::Close(const View& view) {
  for (const auto& [group, since] : empty_since_) {
    if (view.now - since >= options_.retire_ticks) {
      return kv::CloseGroup{group};
    }
    // Clients may still ask it what became of their last writes.
    Say(PlannerState::kClosing,
        absl::StrCat("group ", group.value(),
                     " has no slots left and will be closed in ",
                     Left(view, since, options_.retire_ticks)));
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::Form(const View& view) {
  const kv::ClusterMap& map = view.map;
  std::vector<raft::NodeId> open;
  std::vector<uint64_t> times;
  for (const kv::NodeInfo& node : map.nodes) {
    const auto since = spare_since_.find(node.id);
    if (since == spare_since_.end() || node.set_free ||
        !view.is_there(node.id)) {
      continue;
    }
    times.push_back(since->second);
    if (view.now - since->second >= options_.calm_ticks) {
      open.push_back(node.id);
    }
  }
  size_t needed = kv::kFullGroup + options_.keep_spares;
  if (times.size() < needed) return std::nullopt;
  // Silent voters will need others in their places.
  for (const auto& [node, places] : map.Places()) {
    if (!view.is_there(node)) ++needed;
  }
  if (times.size() < needed) return std::nullopt;
  if (open.size() < needed) {
    std::sort(times.begin(), times.end());
    Say(PlannerState::kForming,
        absl::StrCat(times.size(), " spare servers will form a group in ",
                     Left(view, times[needed - 1], options_.calm_ticks)));
    return std::nullopt;
  }
  std::vector<raft::NodeId> target = ChooseFive(map, std::move(open));
  const raft::NodeId seed = target.front();
  return kv::FormGroup{map.NextGroup(), seed, std::move(target), std::nullopt};
}

ClusterPlanner::Change ClusterPlanner::Move(const View& view) {
  const size_t open = view.map.moves.size();
  if (open > 0) {
    Say(PlannerState::kMoving,
        absl::StrCat(open, open == 1 ? " move is" : " moves are",
                     " in progress, ", SlotsText(SlotsOf(plan_)),
                     " still to move"));
  }
  if (plan_.empty()) return std::nullopt;
  const std::string all = SlotsText(SlotsOf(plan_));
  if (view.now - changed_at_ < options_.calm_ticks) {
    Say(PlannerState::kCalming,
        absl::StrCat(
            all, " to move; servers were added or removed, so balancing ",
            "starts in ", Left(view, changed_at_, options_.calm_ticks)));
    return std::nullopt;
  }
  if (open >= kOpenMoves) return std::nullopt;
  std::string first;
  for (const kv::SlotSet& set : plan_) {
    const std::string obstacle = Obstacle(view, set);
    if (obstacle.empty()) {
      Say(PlannerState::kMoving, absl::StrCat(all, " to move"));
      return kv::StartMove{set.slots, set.to, view.map.moves_started + 1};
    }
    if (first.empty()) first = obstacle;
  }
  if (open == 0) {
    Say(PlannerState::kWaiting,
        absl::StrCat(all, " to move; waiting because ", first));
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::Even(const View& view) {
  // What has moved must show in the reports before more of it moves.
  if (!plan_.empty() || !view.map.moves.empty()) {
    evened_at_ = view.now;
    return std::nullopt;
  }
  if (view.now - std::max(evened_at_, changed_at_) < options_.even_ticks) {
    return std::nullopt;
  }
  evened_at_ = view.now;
  const std::vector<uint64_t> sizes = view.sizes();
  std::optional<kv::SlotSet> set =
      kv::PlanSizes(view.map, sizes, kLeastDifference);
  const absl::string_view why = set ? " holds more data" : " is busier";
  if (!set) set = Spread(view, sizes);
  if (!set) return AddLeaders(view);
  if (!Obstacle(view, *set).empty()) return std::nullopt;
  Say(PlannerState::kMoving,
      absl::StrCat("group ", set->from.value(), why,
                   " than the others: moving ", SlotsText(set->slots.size()),
                   " to group ", set->to.value()));
  return kv::StartMove{set->slots, set->to, view.map.moves_started + 1};
}

ClusterPlanner::Change ClusterPlanner::AddLeaders(const View& view) {
  if (options_.leader_processors == 0) return std::nullopt;
  const std::optional<raft::GroupId> busy =
      kv::NeedsMoreLeaders(view.map, view.works(), options_.leader_processors);
  if (!busy) return std::nullopt;
  for (const kv::GroupInfo& group : view.map.groups) {
    if (group.state != kv::GroupState::kServing ||
        !ObstacleOf(view, group.id).empty()) {
      return std::nullopt;
    }
  }
  Say(PlannerState::kForming,
      absl::StrCat(
          "the leader of group ", busy->value(),
          " is the bottleneck: adding groups so that every server leads one"));
  return kv::AddSiblings{};
}

std::optional<kv::SlotSet> ClusterPlanner::Spread(
    const View& view, const std::vector<uint64_t>& sizes) {
  kv::WorkPlan plan = kv::PlanWork(view.map, view.works());
  alone_.clear();
  if (plan.alone) {
    alone_ = absl::StrCat(
        "most of the load is on slot ", *plan.alone, " of group ",
        view.map.OwnerOf(*plan.alone).value(),
        ", and a move cannot split a slot; kv739 top shows the hot keys");
  }
  if (!plan.set) return std::nullopt;
  // Or it would come back for its size.
  kv::ClusterMap after = view.map;
  for (kv::Slot slot : plan.set->slots) after.slots[slot] = plan.set->to;
  if (kv::PlanSizes(after, sizes, kLeastDifference)) return std::nullopt;
  if (std::find(gave_.begin(), gave_.end(), plan.set->from) == gave_.end()) {
    gave_.push_back(plan.set->from);
  }
  return std::move(plan.set);
}

std::string ClusterPlanner::Obstacle(const View& view,
                                     const kv::SlotSet& set) const {
  std::string obstacle = ObstacleOf(view, set.from);
  return obstacle.empty() ? ObstacleOf(view, set.to) : obstacle;
}

std::string ClusterPlanner::ObstacleOf(const View& view,
                                       raft::GroupId id) const {
  const std::string name = absl::StrCat("group ", id.value());
  const kv::GroupInfo* group = view.map.FindGroup(id);
  if (group == nullptr) return name + " no longer exists";
  if (HasMoves(view.map, id)) return name + " has a move in progress";
  const bool goes = group->state == kv::GroupState::kDraining;
  const auto away = std::find_if_not(group->members.begin(),
                                     group->members.end(), view.is_there);
  if (away != group->members.end() && (!goes || !HasMajority(view, *group))) {
    return absl::StrCat(ServerName(view.map, *away), " of ", name,
                        " is unreachable");
  }
  if (group->changing() && !goes)
    return name + " has a membership change in progress";
  return "";
}

}  // namespace kv739::server
