// What the leader of group 0 decides about groups and slots: one case after the
// other, and clusters that grow, shrink and fail by chance.
#include "server/membership/cluster_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/ring.h"
#include "server/membership/group_changes.h"
#include "server/membership/room_reports.h"
#include "tests/support/sanitizer.h"

namespace kv739::server {
namespace {

using kv::Balancing;
using kv::GroupState;
using raft::GroupId;
using raft::NodeId;
using ::testing::HasSubstr;

constexpr uint64_t kCalm = 100;
constexpr uint64_t kRetire = 300;
constexpr uint64_t kHold = 500;
constexpr uint64_t kLost = 50;
constexpr uint64_t kGiveUp = 350;
constexpr uint64_t kEven = 400;

PlannerOptions SmallOptions() {
  PlannerOptions options;
  options.calm_ticks = kCalm;
  options.retire_ticks = kRetire;
  options.hold_ticks = kHold;
  options.lost_ticks = kLost;
  options.give_up_ticks = kGiveUp;
  options.report_ticks = kCalm * 3 / 5;
  options.repeat_ticks = 5;
  options.even_ticks = kEven;
  options.work_ticks = kCalm / 5;
  return options;
}

// A directory and its planner. Groups are changed at once to what is asked for,
// unless a test does otherwise.
class PlannerWorld {
 public:
  explicit PlannerWorld(uint64_t servers,
                        PlannerOptions options = SmallOptions())
      : options_(options), planner_(options), waits_(options.tick_ms) {
    kv::ClusterFile file;
    for (uint64_t i = 0; i < servers; ++i) {
      kv::ServerLine line;
      line.address = {absl::StrCat("h", i), 5000};
      file.servers.push_back(line);
    }
    map = kv::InitialClusterMap(file);
    map.feature_level = 1;
  }

  // One look; makes the change that comes of it.
  std::optional<kv::DirectoryChange> Look() {
    const auto is_there = [this](NodeId node) { return !away.contains(node); };
    const auto slot_sizes = [this] { return sizes; };
    const auto group_works = [this] { return works; };
    waits_->Observe(map, is_there, now);
    auto change = planner_->Decide(
        {term, map, is_there, now, slot_sizes, group_works, *waits_, space});
    if (change) {
      const absl::Status status = Do(*change);
      EXPECT_TRUE(status.ok()) << status;
    }
    return change;
  }
  // A server that has just started is elected.
  void RestartLeader() {
    const std::string others = waits_->Encode();
    waits_.emplace(options_.tick_ms);
    waits_->Observe(
        map, [this](NodeId node) { return !away.contains(node); }, now);
    waits_->Inherit(others);
    planner_.emplace(options_);
    term = term + 1;
  }
  void Lose(uint64_t group) {
    const std::vector<NodeId>& target = map.FindGroup(GroupId(group))->target;
    away.insert(target.begin(), target.end());
  }
  absl::Status Do(const kv::DirectoryChange& change) {
    const auto after = kv::ApplyDirectoryChange(&map, change);
    if (after.ok()) map = *after;
    return after.status();
  }
  // Looks at every tick; the first change, if one comes within `ticks`.
  std::optional<kv::DirectoryChange> Wait(uint64_t ticks) {
    for (const uint64_t end = now + ticks; now < end; ++now) {
      if (auto change = Look()) return change;
    }
    return std::nullopt;
  }
  // Each group gets the voters that it is to have.
  void Settle() {
    for (const kv::GroupInfo& group : std::vector(map.groups)) {
      if (!group.changing()) continue;
      EXPECT_TRUE(Do(kv::GroupSettled{group.id, raft::Index(++index_),
                                      group.target, group.withdrawn_at})
                      .ok());
    }
  }
  void EndMoves() {
    while (!map.moves.empty()) {
      const kv::SlotMove& move = map.moves.front();
      EXPECT_TRUE(Do(kv::MoveEnded{move.id, !move.cancelled}).ok());
    }
  }
  void Join(uint64_t first, uint64_t count) {
    for (uint64_t i = first; i < first + count; ++i) {
      kv::NodeInfo node;
      node.id = NodeId(i);
      node.address = {absl::StrCat("new", i), 5000};
      EXPECT_TRUE(Do(kv::AddNode{node}).ok());
    }
  }
  size_t Held(uint64_t group) const {
    return std::count(map.slots.begin(), map.slots.end(), GroupId(group));
  }
  const PlannerStatus& status() const { return planner_->status(); }

  kv::ClusterMap map;
  std::set<NodeId> away;
  std::vector<uint64_t> sizes;  // of slots; empty: not known
  std::vector<kv::GroupWork> works;
  std::function<ClusterSpace()> space;
  uint64_t now = 1000;
  raft::Term term{1};

 private:
  PlannerOptions options_;
  std::optional<ClusterPlanner> planner_;
  std::optional<WaitTimes> waits_;
  uint64_t index_ = 0;
};

template <typename T>
const T* As(const std::optional<kv::DirectoryChange>& change) {
  return change ? std::get_if<T>(&*change) : nullptr;
}

TEST(ClusterPlannerTest, FiveSparesFormAGroupAndItGetsItsShare) {
  PlannerWorld world(5);
  world.Join(100, 4);
  EXPECT_FALSE(world.Wait(3 * kCalm));
  world.Join(104, 1);
  EXPECT_FALSE(world.Wait(kCalm - 1));
  EXPECT_THAT(world.status().text, HasSubstr("5 spare servers"));
  const auto formed = world.Wait(3);
  ASSERT_NE(As<kv::FormGroup>(formed), nullptr);
  EXPECT_FALSE(world.Wait(kLost - 1)) << "it gets no slots before it is there";
  world.Settle();
  size_t moves = 0;
  // There is no second wait.
  while (const auto move = world.Wait(2)) {
    ASSERT_NE(As<kv::StartMove>(move), nullptr);
    ++moves;
    EXPECT_FALSE(world.Wait(kCalm)) << "one move of a group at a time";
    world.EndMoves();
  }
  EXPECT_EQ(moves, 16u);
  EXPECT_NEAR(world.Held(0), 2048, 102);
  EXPECT_EQ(world.status().state, PlannerState::kBalanced);
  EXPECT_EQ(world.status().text, "");
}

TEST(ClusterPlannerTest, AnOperatorsGroupGetsItsSlotsAtOnceUnlessPaused) {
  for (const Balancing balancing : {Balancing::kOn, Balancing::kPaused}) {
    PlannerWorld world(5);
    world.map.balancing = balancing;
    EXPECT_FALSE(world.Wait(1));
    world.Join(100, 10);
    ASSERT_TRUE(
        world.Do(*PlanGroup(world.map, {}, [](NodeId) { return true; })).ok());
    EXPECT_FALSE(world.Wait(2));
    world.Settle();
    while (world.Wait(2)) world.EndMoves();
    EXPECT_NEAR(world.Held(1), balancing == Balancing::kOn ? 2048 : 0, 102);
  }
}

TEST(ClusterPlannerTest, AnAutomaticGroupWaitsWhileServersStillJoin) {
  PlannerWorld world(5);
  world.Join(100, 5);
  EXPECT_FALSE(world.Wait(kCalm / 2));
  world.Join(105, 1);
  ASSERT_NE(As<kv::FormGroup>(world.Wait(kCalm)), nullptr);
  EXPECT_FALSE(world.Wait(2));
  world.Settle();
  EXPECT_FALSE(world.Wait(kCalm / 4));
  EXPECT_NE(As<kv::StartMove>(world.Wait(kCalm / 2)), nullptr);
}

TEST(ClusterPlannerTest, SparesAreKeptForWhoIsAwayAndForWhoWantsThem) {
  PlannerOptions options = SmallOptions();
  options.keep_spares = 1;
  PlannerWorld world(5, options);
  world.Join(100, 5);
  EXPECT_FALSE(world.Wait(3 * kCalm));
  world.Join(105, 1);
  world.away = {world.map.nodes[0].id};
  EXPECT_FALSE(world.Wait(3 * kCalm)) << "one may be needed in its place";
  world.away.clear();
  EXPECT_NE(As<kv::FormGroup>(world.Wait(3)), nullptr);
}

TEST(ClusterPlannerTest, AGroupWhoseFirstServerIsLostBeginsWithAnother) {
  PlannerWorld world(5);
  world.Join(100, 5);
  const auto formed = world.Wait(2 * kCalm);
  ASSERT_NE(As<kv::FormGroup>(formed), nullptr);
  const NodeId lost = As<kv::FormGroup>(formed)->seed;
  // It was there once, alone.
  EXPECT_TRUE(
      world.Do(kv::GroupSettled{GroupId(1), raft::Index(3), {lost}, 0}).ok());
  world.away = {lost};
  EXPECT_FALSE(world.Wait(kLost - 1));
  const auto again = world.Wait(3);
  ASSERT_NE(As<kv::FormGroup>(again), nullptr);
  EXPECT_EQ(As<kv::FormGroup>(again)->instead, GroupId(1));
  EXPECT_EQ(As<kv::FormGroup>(again)->id, GroupId(2));
  EXPECT_NE(As<kv::FormGroup>(again)->seed, lost);
}

TEST(ClusterPlannerTest, APauseDoesNotLeaveANewGroupWithoutALeader) {
  for (const Balancing balancing : {Balancing::kPaused, Balancing::kHeld}) {
    PlannerWorld world(5);
    world.Join(100, 5);
    ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
    const kv::GroupInfo group = world.map.groups.back();
    world.map.balancing = balancing;
    ++world.map.epoch;
    world.away = {group.members.front()};

    const auto again = world.Wait(kLost + 2);
    ASSERT_NE(As<kv::FormGroup>(again), nullptr);
    EXPECT_EQ(As<kv::FormGroup>(again)->instead, group.id);
    EXPECT_EQ(world.map.balancing, balancing);
  }
}

TEST(ClusterPlannerTest, ANewGroupThatLostUnreportedVotersIsFormedAgain) {
  PlannerWorld world(5);
  world.Join(100, 5);
  ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
  const kv::GroupInfo group = world.map.groups.back();
  ASSERT_TRUE(
      world.Do(kv::GroupSettled{group.id, raft::Index(3), group.members, 0})
          .ok());
  world.away = {NodeId(102), NodeId(103), NodeId(104)};
  world.Join(105, 1);
  const std::vector<NodeId> target = {NodeId(100), NodeId(101), NodeId(105)};
  ASSERT_TRUE(world.Do(kv::SetTarget{{group.id, group.target, target}}).ok());

  EXPECT_FALSE(world.Wait(kLost - 1));
  const auto again = world.Wait(3);
  ASSERT_NE(As<kv::FormGroup>(again), nullptr);
  EXPECT_EQ(As<kv::FormGroup>(again)->instead, group.id);
  EXPECT_EQ(As<kv::FormGroup>(again)->target, target);
}

TEST(ClusterPlannerTest, ADrainedGroupIsClosedAndItsServersStayFree) {
  PlannerWorld world(10);
  ASSERT_TRUE(world.Do(kv::DrainGroup{GroupId(1)}).ok());
  while (world.Held(1) > 0) {
    ASSERT_NE(As<kv::StartMove>(world.Wait(2 * kCalm)), nullptr);
    world.EndMoves();
  }
  EXPECT_FALSE(world.Wait(kRetire - 1));
  EXPECT_THAT(world.status().text, HasSubstr("will be closed in"));
  ASSERT_NE(As<kv::CloseGroup>(world.Wait(3)), nullptr);
  EXPECT_FALSE(world.Wait(3 * kCalm)) << "no new group of them";
}

TEST(ClusterPlannerTest, ARemovalShortensOnlyTheDefaultWaitOfADrainedGroup) {
  for (const bool is_default : {true, false}) {
    PlannerOptions options = SmallOptions();
    options.retire_is_default = is_default;
    PlannerWorld world(10, options);
    const NodeId leaving = world.map.groups[1].target[0];
    ASSERT_TRUE(world.Do(kv::RemoveNode{leaving, {}, {GroupId(1)}}).ok());
    while (world.Held(1) > 0) {
      ASSERT_NE(As<kv::StartMove>(world.Wait(2 * kCalm)), nullptr);
      world.EndMoves();
    }
    EXPECT_FALSE(world.Wait((is_default ? kLost : kRetire) - 1))
        << "clients may still retry";
    EXPECT_NE(As<kv::CloseGroup>(world.Wait(3)), nullptr);
  }
}

TEST(ClusterPlannerTest, HostsAreSpreadAtOnce) {
  PlannerWorld world(6);
  for (int i = 0; i < 3; ++i) {
    world.map.nodes[i].address = {"h0", static_cast<uint16_t>(5000 + i)};
  }
  ASSERT_TRUE(world.Do(kv::RaiseLevel{kv::kFeatureLevel, 0, 1}).ok());
  const kv::ClusterMap first = world.map;
  EXPECT_NE(As<kv::ExchangeNodes>(world.Wait(2)), nullptr);
  EXPECT_FALSE(world.Wait(2 * kCalm));
  world.map = first;
  ++world.map.epoch;  // past that of the exchange
  world.Join(100, 1);
  EXPECT_NE(As<kv::ExchangeNodes>(world.Wait(kCalm - 1)), nullptr);
}

TEST(ClusterPlannerTest, PausedAndHeldItBeginsNothing) {
  PlannerWorld world(10);
  ASSERT_TRUE(world.Do(kv::DrainGroup{GroupId(1)}).ok());
  ASSERT_TRUE(world.Do(kv::SetBalancing{Balancing::kPaused}).ok());
  EXPECT_FALSE(world.Wait(3 * kHold));
  EXPECT_EQ(world.status().state, PlannerState::kPaused);
  ASSERT_TRUE(world.Do(kv::SetBalancing{Balancing::kOn}).ok());
  ASSERT_NE(As<kv::StartMove>(world.Wait(2)), nullptr);
  ASSERT_TRUE(world.Do(kv::CancelMove{1}).ok());
  world.EndMoves();
  EXPECT_FALSE(world.Wait(kHold - 1));
  EXPECT_THAT(world.status().text, HasSubstr("a move was cancelled"));
  ASSERT_NE(As<kv::SetBalancing>(world.Wait(3)), nullptr);
  EXPECT_NE(As<kv::StartMove>(world.Wait(3)), nullptr);
}

TEST(ClusterPlannerTest, GroupsThatAreNotWholeGiveAndTakeNothing) {
  PlannerWorld world(10);
  world.Wait(2 * kCalm);
  for (size_t slot = 0; slot < 2000; ++slot) world.map.slots[slot] = GroupId(0);
  ++world.map.epoch;
  const NodeId out = world.map.FindGroup(GroupId(1))->members[2];
  world.away = {out};
  EXPECT_FALSE(world.Wait(kCalm));
  EXPECT_THAT(world.status().text,
              HasSubstr(world.map.FindNode(out)->address.ToString() +
                        " of group 1 is unreachable"));
  world.away.clear();
  EXPECT_NE(As<kv::StartMove>(world.Wait(3)), nullptr);
}

TEST(ClusterPlannerTest, ElectionsAndRestartsDoNotRestartAWait) {
  PlannerWorld world(5);
  world.Join(100, 5);
  // The first change, with a new leader five times in each `ticks`.
  const auto within = [&](uint64_t ticks) {
    std::optional<kv::DirectoryChange> change;
    for (int i = 0; i < 6 && !change; ++i) {
      change = world.Wait(ticks / 5);
      world.RestartLeader();
    }
    return change;
  };
  ASSERT_NE(As<kv::FormGroup>(within(kCalm)), nullptr);
  world.Settle();
  ASSERT_NE(As<kv::StartMove>(world.Wait(kCalm)), nullptr);
  ASSERT_TRUE(world.Do(kv::CancelMove{1}).ok());
  world.EndMoves();
  ASSERT_NE(As<kv::SetBalancing>(within(kHold)), nullptr);
  ASSERT_TRUE(world.Do(kv::DrainGroup{GroupId(1)}).ok());
  ASSERT_NE(As<kv::CloseGroup>(within(kRetire)), nullptr);
}

TEST(ClusterPlannerTest, ALostGroupWithoutSlotsIsRemoved) {
  PlannerWorld world(5);
  world.Join(100, 5);
  ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
  world.Settle();
  world.Lose(1);
  EXPECT_FALSE(world.Wait(kGiveUp - 1));
  EXPECT_THAT(world.status().text, HasSubstr("no slots and no majority"));
  ASSERT_NE(As<kv::DrainGroup>(world.Wait(3)), nullptr);
  EXPECT_NE(As<kv::CloseGroup>(world.Wait(3)), nullptr);
}

TEST(ClusterPlannerTest, APauseDoesNotKeepALostGroupWithoutSlots) {
  PlannerWorld world(5);
  world.Join(100, 5);
  ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
  world.Settle();
  ASSERT_TRUE(world.Do(kv::SetBalancing{Balancing::kPaused}).ok());
  world.Lose(1);
  EXPECT_FALSE(world.Wait(kGiveUp - 1));
  EXPECT_EQ(world.status().state, PlannerState::kPaused);
  ASSERT_NE(As<kv::DrainGroup>(world.Wait(3)), nullptr);
  EXPECT_NE(As<kv::CloseGroup>(world.Wait(3)), nullptr);
}

TEST(ClusterPlannerTest, ALostGroupWithSlotsIsKept) {
  PlannerWorld world(10);
  world.Lose(1);
  EXPECT_FALSE(world.Wait(3 * kGiveUp));
  EXPECT_THAT(world.status().text, HasSubstr("group 1 has no majority"));
}

TEST(ClusterPlannerTest, AMoveToALostGroupHoldsUpNoOtherMove) {
  PlannerOptions options = SmallOptions();
  options.remove_lost_groups = false;
  for (const bool cancelled : {false, true}) {
    PlannerWorld world(5, options);
    world.Join(100, 5);
    ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
    world.Settle();
    ASSERT_NE(As<kv::StartMove>(world.Wait(3)), nullptr);
    world.map.moves.front().cancelled = cancelled;
    world.Lose(1);  // past the fence, so the move stays open
    world.Join(200, 5);
    ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
    world.Settle();
    while (world.Wait(kCalm)) {
      ASSERT_TRUE(world.Do(kv::MoveEnded{world.map.moves_started, true}).ok());
    }
    EXPECT_GT(world.Held(2), 1800u);
  }
}

TEST(ClusterPlannerTest, AServerThatNeverReturnsIsNotWaitedForForEver) {
  PlannerWorld world(5);
  world.Join(100, 5);
  ASSERT_NE(As<kv::FormGroup>(world.Wait(2 * kCalm)), nullptr);
  const std::vector<NodeId> four = {NodeId(100), NodeId(101), NodeId(102),
                                    NodeId(103)};
  ASSERT_TRUE(
      world.Do(kv::GroupSettled{GroupId(1), raft::Index(9), four, 0}).ok());
  world.away = {NodeId(104), world.map.nodes[0].id};
  EXPECT_FALSE(world.Wait(kGiveUp - 1));
  ASSERT_NE(As<kv::SetTarget>(world.Wait(3)), nullptr);
  EXPECT_EQ(world.map.FindGroup(GroupId(1))->target, four);
  const uint64_t released = world.map.FindGroup(GroupId(1))->withdrawn_at;
  ASSERT_TRUE(
      world.Do(kv::GroupSettled{GroupId(1), raft::Index(10), four, released})
          .ok());
  EXPECT_NE(As<kv::StartMove>(world.Wait(3)), nullptr);
}

// ---- clusters that change by chance ----

class Chance {
 public:
  explicit Chance(uint64_t seed) : random_(seed), world_(5 + 5 * (seed % 3)) {}

  void Run() {
    for (int step = 0; step < 150; ++step) {
      Happen();
      Go(random_() % 40);
      ASSERT_NO_FATAL_FAILURE(Check());
    }
    world_.away.clear();
    (void)world_.Do(kv::SetBalancing{Balancing::kOn});
    // Everything that was begun comes to its end.
    for (int quiet = 0, rounds = 0; quiet < 20; ++rounds) {
      ASSERT_LT(rounds, 4000) << world_.status().text;
      const uint64_t epoch = world_.map.epoch;
      Go(kCalm);
      ASSERT_NO_FATAL_FAILURE(Check());
      quiet = epoch == world_.map.epoch ? quiet + 1 : 0;
    }
    EXPECT_EQ(world_.status().state, PlannerState::kBalanced)
        << world_.status().text;
    const double share =
        static_cast<double>(kv::kSlotCount) / world_.map.groups.size();
    for (const kv::GroupInfo& group : world_.map.groups) {
      EXPECT_EQ(group.state, GroupState::kServing);
      EXPECT_NEAR(world_.Held(group.id.value()), share, share / 20 + 1);
    }
  }

 private:
  NodeId SomeNode() {
    return world_.map.nodes[random_() % world_.map.nodes.size()].id;
  }
  GroupId SomeGroup() {
    return world_.map.groups[random_() % world_.map.groups.size()].id;
  }
  void Happen() {
    switch (random_() % 12) {
      case 0:
        if (world_.map.nodes.size() < 60) world_.Join(next_++, 1);
        return;
      case 1:
        world_.away = {SomeNode()};
        return;
      case 2:
        world_.away.clear();
        return;
      case 3:
        if (random_() % 4 == 0) (void)world_.Do(kv::DrainGroup{SomeGroup()});
        return;
      case 4:
        (void)world_.Do(kv::DrainGroup{SomeGroup(), true});
        return;
      case 5:
        if (!world_.map.moves.empty()) {
          (void)world_.Do(kv::CancelMove{world_.map.moves.front().id});
        }
        return;
      case 6:
        (void)world_.Do(
            kv::SetBalancing{static_cast<Balancing>(random_() % 2)});
        return;
      case 7:
        world_.term = world_.term + 1;
        return;
      default:
        return;
    }
  }
  // Groups and moves get on at times.
  void Go(uint64_t ticks) {
    for (uint64_t i = 0; i < ticks; ++i, ++world_.now) {
      (void)world_.Look();
      if (random_() % 8 == 0) world_.Settle();
      if (random_() % 4 == 0) world_.EndMoves();
    }
  }
  void Check() {
    const kv::ClusterMap& map = world_.map;
    ASSERT_TRUE(kv::CheckClusterMap(map).ok()) << kv::CheckClusterMap(map);
    EXPECT_LE(map.moves.size(), ClusterPlanner::kOpenMoves);
    std::set<GroupId> busy;
    for (const kv::SlotMove& move : map.moves) {
      EXPECT_TRUE(busy.insert(move.from).second && busy.insert(move.to).second)
          << "a group in two moves";
    }
    for (const kv::GroupInfo& group : map.groups) {
      EXPECT_FALSE(ids_.contains(group.id) && !before_.contains(group.id))
          << "an id came back";
    }
    before_.clear();
    for (const kv::GroupInfo& group : map.groups) {
      before_.insert(group.id);
      ids_.insert(group.id);
    }
  }

  std::mt19937_64 random_;
  PlannerWorld world_;
  uint64_t next_ = 1000;
  std::set<GroupId> ids_;     // that there ever were
  std::set<GroupId> before_;  // at the last look
};

TEST(ClusterPlannerTest, ClustersThatChangeByChanceComeToRestInBalance) {
  const uint64_t seeds = ::kv739::testing::kThreadSanitizer ? 2 : 10;
  for (uint64_t seed = 0; seed < seeds && !::testing::Test::HasFailure();
       ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    Chance(seed).Run();
  }
}

TEST(ClusterPlannerTest, AGroupThatHoldsTooMuchGivesLargeSlotsAway) {
  PlannerWorld world(10);
  EXPECT_FALSE(world.Wait(3 * kEven)) << "sizes are not known";
  world.sizes.assign(kv::kSlotCount, 0);
  for (uint32_t slot = 0; slot < kv::kSlotCount; slot += 100) {
    if (world.map.slots[slot] == GroupId(0)) {
      world.sizes[slot] = ClusterPlanner::kLeastDifference / 4;
    }
  }
  const auto first = world.Wait(2 * kEven);
  const kv::StartMove* const move = As<kv::StartMove>(first);
  ASSERT_NE(move, nullptr);
  EXPECT_EQ(move->to, GroupId(1));
  for (kv::Slot slot : move->slots) EXPECT_GT(world.sizes[slot], 0u);
  world.EndMoves();
  EXPECT_FALSE(world.Wait(3 * kEven)) << "half of it is enough";
}

TEST(ClusterPlannerTest, ABusySlotMovesUnlessItsSizeWouldBringItBack) {
  PlannerWorld world(10);
  const std::vector<kv::Slot> slots = {1, 2, 3, 4};
  const GroupId from = world.map.slots[1];
  const GroupId to(1 - from.value());
  for (kv::Slot slot : slots) world.map.slots[slot] = from;
  kv::GroupWork busy{from, 8000, {}, 0.9, true};
  for (kv::Slot slot : slots) busy.busiest.emplace_back(slot, 1500);
  world.works = {busy, {to, 2000, {}, 0.3, true}};
  world.sizes.assign(kv::kSlotCount, 0);
  for (kv::Slot slot : slots) {
    world.sizes[slot] = ClusterPlanner::kLeastDifference;
  }
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    // As much in the other group, in small slots.
    if (world.map.slots[slot] == to) {
      world.sizes[slot] = ClusterPlanner::kLeastDifference / 512;
    }
  }
  EXPECT_FALSE(world.Wait(3 * kEven));
  world.sizes.assign(kv::kSlotCount, 1000);
  const auto first = world.Wait(2 * kEven);
  const kv::StartMove* const move = As<kv::StartMove>(first);
  ASSERT_NE(move, nullptr);
  EXPECT_EQ(move->to, to);
  EXPECT_EQ(move->slots, (std::vector<kv::Slot>{1, 2}));
}

TEST(ClusterPlannerTest, ABusyGroupIsFilledAllTheSame) {
  PlannerWorld world(10);
  world.works = {{GroupId(0), 1000, {}, 0.5, true},
                 {GroupId(1), 5000, {{1, 4000}}, 0.9, true}};
  EXPECT_FALSE(world.Wait(2 * kCalm));
  for (size_t slot = 100; slot < kv::kSlotCount; ++slot) {
    world.map.slots[slot] = GroupId(0);
  }
  ++world.map.epoch;
  while (world.Wait(2 * kCalm)) world.EndMoves();
  EXPECT_NEAR(world.Held(1), 2048, 102);
}

TEST(ClusterPlannerTest, ANewLeaderLeavesRoomWhereTheOldOneMadeIt) {
  PlannerWorld world(10);
  const GroupId busy = world.map.slots[9];
  const GroupId other(1 - busy.value());
  world.works = {{busy, 9000, {{9, 3000}}, 1, true},
                 {other, 3000, {}, 0.1, true}};
  while (world.Wait(3 * kEven)) world.EndMoves();
  const size_t few = world.Held(busy.value());
  EXPECT_LT(few, 1500u);

  world.RestartLeader();
  const auto told = std::exchange(world.works, {});
  EXPECT_FALSE(world.Wait(kCalm / 2)) << "nobody has told of work yet";
  world.works = told;
  EXPECT_FALSE(world.Wait(3 * kEven));
  EXPECT_EQ(world.Held(busy.value()), few);

  // And it gets slots again when it is calm.
  world.works = {{busy, 400, {}, 0.1, true}, {other, 5600, {}, 0.2, true}};
  while (world.Wait(3 * kEven)) world.EndMoves();
  EXPECT_NEAR(world.Held(busy.value()), 2048, 102);
}

TEST(ClusterPlannerTest, ASlotThatNoMoveCanHelpIsNamed) {
  PlannerWorld world(10);
  const GroupId from = world.map.slots[9];
  const GroupId to(1 - from.value());
  world.works = {{from, 9000, {{9, 8999}}, 1, true}, {to, 10, {}, 0.1, true}};
  size_t moves = 0;
  while (world.Wait(3 * kEven)) {
    ASSERT_LT(++moves, 20u);
    world.EndMoves();
  }
  EXPECT_THAT(world.status().text, HasSubstr("slot 9 of group"));
}

TEST(ClusterPlannerTest, ALeaderThatIsTheLimitGetsOthersBesideIt) {
  PlannerOptions options = SmallOptions();
  options.leader_processors = 0.9;
  PlannerWorld world(5, options);
  const auto stays = [&](const kv::GroupWork& work) {
    world.works = {work};
    return !world.Wait(2 * kEven);
  };
  const GroupId group(0);
  constexpr double kWork = 90'000;
  const kv::GroupWork busy = {group, kWork, {}, 1, true, kWork};
  EXPECT_TRUE(stays({group, kWork, {}, 0.8, true, kWork})) << "has time left";
  EXPECT_TRUE(stays({group, kWork, {}, 1, false, kWork})) << "not for long";
  EXPECT_TRUE(stays({group, 100, {}, 1, true, 100})) << "not with requests";
  EXPECT_TRUE(stays({group, kWork, {}, 1, true, kWork / 2})) << "with writes";
  EXPECT_TRUE(stays({group, kWork, {{9, 50'000}}, 1, true, kWork}))
      << "one slot";
  world.away = {world.map.nodes[1].id};
  EXPECT_TRUE(stays(busy)) << "a server is away";
  world.away.clear();
  const kv::Address own =
      std::exchange(world.map.nodes[1].address, {"h0", 5001});
  EXPECT_TRUE(stays(busy)) << "two share a host";
  world.map.nodes[1].address = own;

  ASSERT_NE(As<kv::AddSiblings>(world.Wait(2 * kEven)), nullptr);
  world.Settle();
  while (world.Wait(2 * kEven)) world.EndMoves();
  ASSERT_EQ(world.map.groups.size(), 5u);
  for (uint64_t id = 0; id < 5; ++id) {
    EXPECT_GE(world.Held(id), kv::BoundsOf(5).least);
  }
}

// Every slot holds 1 MiB and belongs to group 0. The last server of a group may
// have a small disk.
class DiskWorld : public PlannerWorld {
 public:
  explicit DiskWorld(uint64_t servers) : PlannerWorld(servers) {
    map.slots.assign(kv::kSlotCount, GroupId(0));
    space = [this] { return Report(); };
  }

  // The moves that it takes.
  size_t Rest() {
    size_t moves = 0;
    for (; moves < 200 && Wait(2 * kCalm); ++moves) EndMoves();
    return moves;
  }

  std::map<uint64_t, uint64_t> disk_mib;  // by group, above the reserve

 private:
  ClusterSpace Report() {
    for (const kv::GroupInfo& group : map.groups) {
      const uint64_t id = group.id.value();
      const uint64_t held = Held(id);
      for (NodeId node : group.members) {
        const bool small =
            node == group.members.back() && disk_mib.contains(id);
        const uint64_t disk = small ? disk_mib[id] : 100'000;
        reports_.Said(node, {(disk - std::min(disk, held)) << 20,
                             {{group.id, held << 20}},
                             {},
                             map.epoch,
                             100 << 20});
      }
    }
    return reports_.Space(map);
  }

  RoomReports reports_;
};

TEST(ClusterPlannerTest, WithAmpleDisksThePlanIsTheSame) {
  DiskWorld world(15);
  DiskWorld unlimited(15);
  unlimited.space = nullptr;
  EXPECT_EQ(world.Rest(), unlimited.Rest());
  EXPECT_EQ(world.map.slots, unlimited.map.slots);
  EXPECT_EQ(world.status().text, "");
}

TEST(ClusterPlannerTest, AGroupWithASmallDiskGetsASmallerShare) {
  DiskWorld world(15);
  world.disk_mib[1] = 600;
  world.Rest();
  EXPECT_GT(world.Held(1), 300u);
  EXPECT_LE(world.Held(1), 400u) << "the headroom stays free";
  EXPECT_NEAR(world.Held(0), world.Held(2), 190);
  EXPECT_EQ(world.status().state, PlannerState::kBalanced);
  EXPECT_EQ(world.status().limited_by_disk, std::vector{GroupId(1)});
  EXPECT_THAT(world.status().text,
              HasSubstr("group 1 gets no more slots for lack of disk space"));
  world.RestartLeader();
  world.sizes.assign(kv::kSlotCount, 1 << 20);
  EXPECT_FALSE(world.Wait(2 * kHold)) << "it stays so";

  world.disk_mib.clear();
  world.Rest();
  EXPECT_NEAR(world.Held(1), 1365, 69);
  EXPECT_EQ(world.status().text, "");
}

TEST(ClusterPlannerTest, SlotsLeaveADiskThatFillsUpAndDoNotReturn) {
  DiskWorld world(10);
  world.Rest();
  const size_t before = world.Held(1);
  world.disk_mib[1] = before + 320;
  EXPECT_EQ(world.Rest(), 0u) << "below the headroom, but not short";
  world.disk_mib[1] = before + 200;
  world.Rest();
  EXPECT_LT(world.Held(1), before - 150);
  EXPECT_GT(world.Held(1), before - 300);
  EXPECT_THAT(world.status().text, HasSubstr("disk space"));
  EXPECT_FALSE(world.Wait(2 * kHold));
}

TEST(ClusterPlannerTest, AMoveThatRanShortIsRetriedAfterEverLongerWaits) {
  DiskWorld world(10);
  ASSERT_NE(As<kv::StartMove>(world.Wait(2 * kCalm)), nullptr);
  uint64_t previous = 0;
  for (int round = 0; round < 4; ++round) {
    world.disk_mib[1] = 10;
    EXPECT_FALSE(world.Wait(kCalm));
    ASSERT_TRUE(world.Do(kv::MoveEnded{world.map.moves_started, false}).ok());
    world.disk_mib.clear();
    EXPECT_FALSE(world.Look());
    EXPECT_THAT(world.status().text, HasSubstr("ran out of space"));
    const uint64_t aborted = world.now;
    ASSERT_NE(As<kv::StartMove>(world.Wait(kHold)), nullptr);
    EXPECT_GE(world.now - aborted, std::max(previous, kHold / 20 << round));
    previous = world.now - aborted;
  }
}

TEST(ClusterPlannerTest, ADrainThatNoLongerFitsSaysSoAndResumes) {
  DiskWorld world(15);
  world.Rest();
  ASSERT_TRUE(world.Do(kv::DrainGroup{GroupId(2)}).ok());
  world.disk_mib = {{0, 2000}, {1, 2200}};
  world.Rest();
  EXPECT_GT(world.Held(2), 0u);
  EXPECT_EQ(world.status().state, PlannerState::kWaiting);
  EXPECT_THAT(world.status().text, HasSubstr("group 2 cannot be removed"));
  world.disk_mib.erase(0);
  world.Rest();
  EXPECT_EQ(world.Held(2), 0u);
}

TEST(ClusterPlannerTest, AMissingReportDelaysMovesForAWhile) {
  DiskWorld world(10);
  world.map.balancing = Balancing::kPaused;
  world.space = nullptr;
  EXPECT_FALSE(world.Wait(2 * kCalm));
  world.map.balancing = Balancing::kOn;
  world.space = [] { return ClusterSpace(); };
  EXPECT_FALSE(world.Wait(SmallOptions().report_ticks));
  EXPECT_THAT(world.status().text, HasSubstr("has not reported its disk"));
  EXPECT_NE(As<kv::StartMove>(world.Wait(kCalm)), nullptr);
}

TEST(ClusterPlannerTest, SpreadsOverHostsWhileServersChange) {
  PlannerWorld world(10);
  world.map.feature_level = kv::kFeatureLevel;
  ASSERT_EQ(world.Wait(kCalm / 2), std::nullopt);
  world.map.nodes[1].address = {"h0", 5001};
  world.map.nodes[2].address = {"h0", 5002};
  world.Join(11, 1);
  const auto change = world.Look();
  ASSERT_TRUE(change.has_value());
  EXPECT_TRUE(std::holds_alternative<kv::ExchangeNodes>(*change));
}

}  // namespace
}  // namespace kv739::server
