#include "server/membership/cluster_planner.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/ring.h"
#include "raft/planted.h"
#include "server/membership/zone_spread.h"

namespace kv739::server {
namespace {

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

bool IsDraining(const kv::ClusterMap& map, raft::GroupId id) {
  const kv::GroupInfo* group = map.FindGroup(id);
  return group != nullptr && group->state == kv::GroupState::kDraining;
}

// The group and its siblings own no slots.
bool ServersHoldNothing(const kv::ClusterMap& map, const kv::GroupInfo& group) {
  return absl::c_none_of(map.groups, [&](const kv::GroupInfo& other) {
    return other.target == group.target &&
           absl::c_linear_search(map.slots, other.id);
  });
}

// Servers that groups are waiting for.
size_t JoiningServers(const kv::ClusterMap& map) {
  absl::flat_hash_set<raft::NodeId> joining;
  for (const kv::GroupInfo& group : map.groups) {
    for (raft::NodeId id : group.target) {
      if (!absl::c_binary_search(group.members, id)) joining.insert(id);
    }
  }
  return joining.size();
}

}  // namespace

std::optional<kv::DirectoryChange> ClusterPlanner::Decide(const View& view) {
  if (view.term != term_) {
    term_ = view.term;
    elected_at_ = view.now;
    epoch_ = sent_epoch_ = zones_epoch_ = 0;
    evened_at_.reset();
    worked_at_ = 0;
    few_.clear();
    gave_.clear();
    inherits_ = true;
    alone_.clear();
  }
  Remember(view);
  Change next = Next(view);
  SayWhatDoesNotFit(view);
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
  std::vector<raft::GroupId> lost;
  for (const kv::GroupInfo& group : map.groups) {
    if (!HasReachableMajority(group, view.is_there) &&
        view.waits.WithoutMajority(group) >= options_.lost_ticks &&
        !KV739_PLANTED(H7_lost_group_is_planned_for)) {
      lost.push_back(group.id);
    }
  }
  const bool read_space =
      view.space && view.now - space_read_at_ >= options_.space_ticks;
  if (map.epoch == epoch_ && few_ == before && lost == lost_ && !read_space) {
    return;
  }
  if (view.space) {
    space_.Look(map, view.space(), view.is_there, view.now);
    space_read_at_ = view.now;
  }
  epoch_ = map.epoch;
  spares_ = map.Spares();
  lost_ = std::move(lost);
  std::vector<raft::GroupId> keep = few_;
  for (raft::GroupId id : lost_) {
    if (!absl::c_linear_search(keep, id)) keep.push_back(id);
  }
  plan_ = space_.Plan(map, keep);
  // A cancelled move to a lost group may keep its slots fenced.
  for (const kv::SlotMove& move : map.moves) {
    if (IsLive(move)) continue;
    for (kv::SlotSet& set : plan_) {
      std::erase_if(set.slots, [&](kv::Slot slot) {
        return absl::c_binary_search(move.slots, slot);
      });
    }
  }
  std::erase_if(plan_,
                [](const kv::SlotSet& set) { return set.slots.empty(); });
  const bool forming = absl::c_any_of(map.groups, [](const auto& group) {
    return group.state == kv::GroupState::kForming;
  });
  asked_ |=
      forming && map.NextGroup() != next_group_ && proposed_ != next_group_;
  asked_ &= forming || !plan_.empty();
  next_group_ = map.NextGroup();
}

bool ClusterPlanner::IsLost(raft::GroupId group) const {
  return absl::c_linear_search(lost_, group);
}

bool ClusterPlanner::IsLive(const kv::SlotMove& move) const {
  return !IsLost(move.from) && !IsLost(move.to);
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
    gave_ = kv::BusyWithFew(map, works, {}, space_.limited());
    inherits_ = false;
  }
  few_ = kv::BusyWithFew(map, works, std::move(few_), space_.limited());
  std::erase_if(few_, [&](raft::GroupId id) {
    return !absl::c_linear_search(gave_, id);
  });
  // Those that are calm get slots again, to the end.
  const size_t least = kv::BoundsOf(map.groups.size()).least;
  std::erase_if(gave_, [&](raft::GroupId id) {
    const auto slots = static_cast<size_t>(absl::c_count(map.slots, id));
    return slots < least && !absl::c_linear_search(few_, id);
  });
}

std::string ClusterPlanner::Left(uint64_t waited, uint64_t ticks) const {
  const uint64_t left = ticks - std::min(ticks, waited);
  return absl::StrCat((left * options_.tick_ms + 999) / 1000, " s");
}

ClusterPlanner::Change ClusterPlanner::Next(const View& view) {
  Say(PlannerState::kBalanced, alone_);
  // These move no data, so they need not pause.
  if (Change close = Close(view)) return close;
  if (view.map.balancing == kv::Balancing::kOn ||
      !KV739_PLANTED(H7_pause_leaves_a_new_group_without_a_leader)) {
    if (Change give_up = GiveUp(view)) return give_up;
    if (Change again = BeginAgain(view)) return again;
  }
  if (view.map.balancing == kv::Balancing::kPaused) {
    Say(PlannerState::kPaused, "balancing is paused (kv739 rebalance resume)");
    return std::nullopt;
  }
  if (view.map.balancing == kv::Balancing::kHeld) {
    const uint64_t held = view.waits.BalancingHeld();
    Say(PlannerState::kHeld,
        absl::StrCat("a move was cancelled; balancing resumes in ",
                     Left(held, options_.hold_ticks),
                     " (to resume now: kv739 rebalance resume)"));
    if (held < options_.hold_ticks) return std::nullopt;
    return kv::SetBalancing{kv::Balancing::kOn, /*if_held=*/true};
  }
  for (const auto step :
       {&ClusterPlanner::Form, &ClusterPlanner::SpreadOverZones,
        &ClusterPlanner::Relieve, &ClusterPlanner::Move,
        &ClusterPlanner::Even}) {
    if (Change change = (this->*step)(view)) return change;
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::GiveUp(const View& view) {
  for (const kv::GroupInfo& group : view.map.groups) {
    if (group.id == kv::kDirectoryGroup) continue;
    if (group.state == kv::GroupState::kForming) {
      std::vector<raft::NodeId> rest = group.target;
      std::erase_if(rest, [&](raft::NodeId node) {
        return view.waits.Unreachable(node) >= options_.give_up_ticks;
      });
      if (!options_.remove_lost_groups || rest == group.target) continue;
      if (rest.size() < kv::kSmallestGroup) return kv::DrainGroup{group.id};
      return kv::SetTarget{{group.id, group.target, std::move(rest)}};
    }
    if (!IsLost(group.id)) continue;
    const std::string name = absl::StrCat("group ", group.id.value());
    if (group.state == kv::GroupState::kDraining) {
      Say(PlannerState::kWaiting,
          name + " cannot give up its slots until it has a majority again");
      continue;
    }
    if (!options_.remove_lost_groups || !ServersHoldNothing(view.map, group)) {
      Say(PlannerState::kWaiting,
          name + " has no majority and is left out of balancing");
      continue;
    }
    const uint64_t waited = view.waits.WithoutMajority(group);
    if (waited >= options_.give_up_ticks) return kv::DrainGroup{group.id};
    Say(PlannerState::kClosing,
        absl::StrCat(name, " has no slots and no majority; it is removed in ",
                     Left(waited, options_.give_up_ticks),
                     " unless its servers return"));
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::BeginAgain(const View& view) {
  for (const kv::GroupInfo& group : view.map.groups) {
    if (group.state != kv::GroupState::kForming) continue;
    Say(PlannerState::kForming,
        absl::StrCat("group ", group.id.value(), " is being formed"));
    if (view.waits.Unborn(group.id) < options_.lost_ticks &&
        !IsLost(group.id)) {
      continue;
    }
    // The one behind the server that began it, and so on.
    const std::vector<raft::NodeId>& target = group.target;
    const size_t before =
        std::lower_bound(target.begin(), target.end(), group.members.front()) -
        target.begin();
    for (size_t i = 1; i <= target.size(); ++i) {
      const raft::NodeId seed = target[(before + i) % target.size()];
      if (!view.is_there(seed)) continue;
      return kv::FormGroup{view.map.NextGroup(), seed, target, group.id};
    }
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::Close(const View& view) {
  const kv::ClusterMap& map = view.map;
  // Clients may still ask a group what became of their last writes. While a
  // removal waits, they get as long as they would for a group that is down.
  const uint64_t stay =
      options_.retire_is_default &&
              std::ranges::count(map.nodes, kv::NodeState::kLeaving,
                                 &kv::NodeInfo::state) > 0
          ? std::min(options_.retire_ticks, options_.lost_ticks)
          : options_.retire_ticks;
  for (const kv::GroupInfo& group : map.groups) {
    if (!IsDrained(map, group)) continue;
    const uint64_t waited = view.waits.Drained(group.id);
    if (waited >= stay || IsLost(group.id)) {
      return kv::CloseGroup{group.id};
    }
    Say(PlannerState::kClosing,
        absl::StrCat("group ", group.id.value(),
                     " has no slots left and will be closed in ",
                     Left(waited, stay)));
  }
  return std::nullopt;
}

ClusterPlanner::Change ClusterPlanner::Form(const View& view) {
  const kv::ClusterMap& map = view.map;
  std::vector<raft::NodeId> open;
  std::vector<uint64_t> times;
  for (raft::NodeId spare : spares_) {
    if (map.FindNode(spare)->set_free || !view.is_there(spare)) continue;
    times.push_back(view.waits.Spare(spare));
    if (times.back() >= options_.calm_ticks) open.push_back(spare);
  }
  size_t needed =
      map.group_size + options_.keep_spares.value_or(map.keep_spares);
  if (times.size() < needed) return std::nullopt;
  // Silent voters will need others in their places, which takes a majority.
  absl::flat_hash_set<raft::NodeId> silent;
  for (const kv::GroupInfo& group : map.groups) {
    if (IsLost(group.id) || group.state == kv::GroupState::kDraining) continue;
    for (raft::NodeId node : group.target) {
      if (!view.is_there(node)) silent.insert(node);
    }
  }
  needed += silent.size();
  if (times.size() < needed) return std::nullopt;
  if (open.size() < needed) {
    std::sort(times.rbegin(), times.rend());
    Say(PlannerState::kForming,
        absl::StrCat(times.size(), " spare servers will form a group in ",
                     Left(times[needed - 1], options_.calm_ticks)));
    return std::nullopt;
  }
  std::vector<raft::NodeId> target = ChooseNewGroup(map, std::move(open));
  const raft::NodeId seed = target.front();
  proposed_ = map.NextGroup();
  return kv::FormGroup{map.NextGroup(), seed, std::move(target), std::nullopt};
}

ClusterPlanner::Change ClusterPlanner::SpreadOverZones(const View& view) {
  const kv::ClusterMap& map = view.map;
  const bool due = (map.epoch != zones_epoch_ && map.moves.empty()) ||
                   view.now - zones_at_ >= options_.zone_ticks;
  if (!due || KV739_PLANTED(Z1_voters_stay_in_one_zone)) return std::nullopt;
  // Zones are named one restart at a time, but hosts are always known.
  const bool by_host = SpreadsOverHosts(map);
  if (!by_host && view.waits.SameServers() < options_.calm_ticks) {
    return std::nullopt;
  }
  const auto fits = [&](const kv::DirectoryChange& change) {
    const auto after = kv::ApplyDirectoryChange(&map, change);
    return after.ok() &&
           (!view.space || CheckSpace(map, *after, view.space()).ok());
  };
  if (const auto resized = PlanOddSize(map, view.is_there);
      resized && fits(*resized)) {
    Say(PlannerState::kMoving,
        absl::StrCat("group ", resized->group.group.value(), " changes to ",
                     resized->group.target.size(),
                     " voters, to survive the loss of any zone"));
    return *resized;
  }
  const std::optional<kv::ExchangeNodes> exchange =
      JoiningServers(map) < 2 * kOpenMoves
          ? PlanExchange(map, view.is_there, fits)
          : std::nullopt;
  if (!exchange) {
    zones_epoch_ = map.epoch;
    zones_at_ = view.now;
    return std::nullopt;
  }
  Say(PlannerState::kMoving,
      absl::StrCat(ServerName(map, exchange->first), " and ",
                   ServerName(map, exchange->second),
                   " trade places, to spread voters over ",
                   by_host ? "hosts" : "zones"));
  return *exchange;
}

ClusterPlanner::Change ClusterPlanner::Relieve(const View& view) {
  const auto open = static_cast<size_t>(absl::c_count_if(
      view.map.moves, [this](const auto& move) { return IsLive(move); }));
  if (open >= kOpenMoves) return std::nullopt;
  std::optional<kv::SlotSet> set =
      space_.Relieve(view.map, [&](const kv::SlotSet& candidate) {
        return Obstacle(view, candidate).empty();
      });
  if (!set) return std::nullopt;
  Say(PlannerState::kMoving,
      absl::StrCat("moving ", SlotsText(set->slots.size()), " from group ",
                   set->from.value(), " to group ", set->to.value(),
                   " to free disk space"));
  return kv::StartMove{std::move(set->slots), set->to,
                       view.map.moves_started + 1};
}

ClusterPlanner::Change ClusterPlanner::Move(const View& view) {
  const auto open = static_cast<size_t>(absl::c_count_if(
      view.map.moves, [this](const auto& move) { return IsLive(move); }));
  if (open > 0) {
    Say(PlannerState::kMoving,
        absl::StrCat(open, open == 1 ? " move is" : " moves are",
                     " in progress, ", SlotsText(SlotsOf(plan_)),
                     " still to move"));
  }
  if (plan_.empty()) return std::nullopt;
  const std::string all = SlotsText(SlotsOf(plan_));
  const uint64_t calm = KV739_PLANTED(H8_election_begins_waits_again)
                            ? view.now - elected_at_
                            : view.waits.SameServers();
  // Groups that are to go come first. An operator is waiting for them, and for
  // a group that was added by hand, whose id is above those of its sources.
  const bool awaited = (asked_ && plan_.front().to > plan_.front().from) ||
                       IsDraining(view.map, plan_.front().from);
  if (!awaited && calm < options_.calm_ticks) {
    Say(PlannerState::kCalming,
        absl::StrCat(all,
                     " to move; servers were added or removed, so balancing ",
                     "starts in ", Left(calm, options_.calm_ticks)));
    return std::nullopt;
  }
  if (!awaited && inherits_ && view.waits.Uptime() < options_.report_ticks) {
    Say(PlannerState::kCalming,
        absl::StrCat(all, " to move; waiting for the servers' load reports"));
    return std::nullopt;
  }
  if (open >= kOpenMoves) return std::nullopt;
  std::string first;
  for (const kv::SlotSet& set : plan_) {
    std::string obstacle = Obstacle(view, set);
    if (obstacle.empty()) {
      if (const std::optional<kv::SlotSet> part = space_.Fit(view.map, set)) {
        Say(PlannerState::kMoving, absl::StrCat(all, " to move"));
        return kv::StartMove{part->slots, set.to, view.map.moves_started + 1};
      }
      obstacle = absl::StrCat("the free disk space of group ", set.to.value(),
                              " is promised to other data");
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
  const uint64_t quiet =
      std::min(view.waits.NoMoves(), view.waits.SameServers());
  if (!plan_.empty() || !view.map.moves.empty() ||
      quiet < options_.even_ticks ||
      (evened_at_ && view.now - *evened_at_ < options_.even_ticks)) {
    return std::nullopt;
  }
  evened_at_ = view.now;
  const std::vector<uint64_t> sizes = view.sizes();
  std::optional<kv::SlotSet> set =
      kv::PlanSizes(view.map, sizes, kLeastDifference, space_.limited());
  const absl::string_view why = set ? " holds more data" : " is busier";
  if (!set) set = Spread(view, sizes);
  if (!set) return AddLeaders(view);
  set = space_.Fit(view.map, *set);
  if (!set || !Obstacle(view, *set).empty()) return std::nullopt;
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
        !ObstacleOf(view, group.id, UINT64_MAX).empty()) {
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
  kv::WorkPlan plan = kv::PlanWork(view.map, view.works(), space_.limited());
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
  if (kv::PlanSizes(after, sizes, kLeastDifference, space_.limited()))
    return std::nullopt;
  if (!absl::c_linear_search(gave_, plan.set->from)) {
    gave_.push_back(plan.set->from);
  }
  return std::move(plan.set);
}

void ClusterPlanner::SayWhatDoesNotFit(const View& view) {
  const std::string why = space_.Describe(view.map);
  if (why.empty()) return;
  const kv::ClusterMap& map = view.map;
  const bool stands = map.balancing == kv::Balancing::kOn && plan_.empty() &&
                      map.moves.empty() && !space_.limited().empty();
  for (const kv::GroupInfo& group : map.groups) {
    if (!stands || group.state != kv::GroupState::kDraining ||
        IsLost(group.id) || IsDrained(map, group)) {
      continue;
    }
    Say(PlannerState::kWaiting,
        absl::StrCat("group ", group.id.value(),
                     " cannot be removed because its data does not fit "
                     "elsewhere: free disk space, add servers, or run `kv739 "
                     "group keep ",
                     group.id.value(), "`"));
    break;
  }
  absl::StrAppend(&status_.text, status_.text.empty() ? "" : "; ", why);
}

std::string ClusterPlanner::Obstacle(const View& view,
                                     const kv::SlotSet& set) const {
  const bool drains = IsDraining(view.map, set.from);
  const uint64_t patience =
      drains ? options_.lost_ticks : options_.give_up_ticks;
  std::string obstacle = ObstacleOf(view, set.from, patience);
  if (obstacle.empty()) obstacle = ObstacleOf(view, set.to, patience);
  if (!obstacle.empty()) return obstacle;
  const raft::NodeId awaited = space_.Awaited(view.map, set);
  return awaited ? absl::StrCat(ServerName(view.map, awaited),
                                " has not reported its disk space yet")
                 : "";
}

std::string ClusterPlanner::ObstacleOf(const View& view, raft::GroupId id,
                                       uint64_t patience) const {
  const std::string name = absl::StrCat("group ", id.value());
  const kv::GroupInfo* group = view.map.FindGroup(id);
  if (group == nullptr) return name + " no longer exists";
  for (const kv::SlotMove& move : view.map.moves) {
    if ((move.from == id || move.to == id) && IsLive(move)) {
      return name + " has a move in progress";
    }
  }
  const bool goes = group->state == kv::GroupState::kDraining;
  const bool majority = HasReachableMajority(*group, view.is_there);
  const auto given_up = [&](raft::NodeId node) {
    return view.waits.Unreachable(node) >= patience;
  };
  for (raft::NodeId member : group->members) {
    if (view.is_there(member) || (majority && (goes || given_up(member)))) {
      continue;
    }
    return absl::StrCat(ServerName(view.map, member), " of ", name,
                        " is unreachable");
  }
  // A change stays open while a server that is to join does not respond.
  const bool stuck = absl::c_any_of(group->target, [&](raft::NodeId node) {
    return !absl::c_binary_search(group->members, node) && given_up(node);
  });
  if (group->changing() && !goes && !stuck) {
    return name + " has a membership change in progress";
  }
  return "";
}

}  // namespace kv739::server
