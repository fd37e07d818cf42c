// Which slots have to move: to where, how many, in which order.
#include "kv/cluster/slot_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "kv/cluster/ring.h"

namespace kv739::kv {
namespace {

using raft::GroupId;
using ::testing::IsEmpty;

ClusterMap MapWith(const std::vector<GroupState>& states,
                   const std::vector<GroupId>& owners) {
  ClusterMap map;
  for (GroupState state : states) {
    GroupInfo group;
    group.id = GroupId(map.groups.size());
    group.state = state;
    map.groups.push_back(group);
  }
  map.slots = AssignSlots(owners);
  return map;
}

size_t Held(const ClusterMap& map, uint64_t group) {
  return std::count(map.slots.begin(), map.slots.end(), GroupId(group));
}

constexpr GroupState kServing = GroupState::kServing;
constexpr GroupState kForming = GroupState::kForming;
constexpr GroupState kDraining = GroupState::kDraining;

TEST(SlotPlanTest, NothingMovesWhereSlotsAreEqual) {
  EXPECT_THAT(
      PlanSlots(MapWith({kServing, kServing}, {GroupId(0), GroupId(1)})),
      IsEmpty());
  EXPECT_THAT(PlanSlots(MapWith({kServing, kForming}, {GroupId(0)})),
              IsEmpty());
}

// One set after the other, each from a plan that is made anew.
TEST(SlotPlanTest, ANewGroupGetsItsShareAndNoSlotMovesTwice) {
  ClusterMap map =
      MapWith({kServing, kServing, kServing}, {GroupId(0), GroupId(1)});
  std::vector<int> moved(kSlotCount);
  size_t all = 0;
  for (auto plan = PlanSlots(map); !plan.empty(); plan = PlanSlots(map)) {
    const SlotSet& set = plan.front();
    ASSERT_LE(set.slots.size(), kMaxSlotsOfMove);
    ASSERT_EQ(set.to, GroupId(2));
    for (Slot slot : set.slots) {
      ASSERT_EQ(map.slots[slot], set.from);
      ASSERT_EQ(++moved[slot], 1);
      map.slots[slot] = set.to;
    }
    all += set.slots.size();
    ASSERT_LE(all, kSlotCount);
  }
  constexpr size_t kShare = kSlotCount / 3;
  for (uint64_t group : {0, 1, 2}) {
    EXPECT_NEAR(Held(map, group), kShare, kShare / 20.0 + 1) << group;
  }
  EXPECT_LE(all, kShare * 105 / 100);
}

TEST(SlotPlanTest, OpenMovesCountAsDoneUnlessTheyAreCancelled) {
  ClusterMap map = MapWith({kServing, kServing}, {GroupId(0)});
  const std::vector<SlotSet> plan = PlanSlots(map);
  for (const SlotSet& set : plan) {
    map.moves.push_back({map.moves.size() + 1, set.from, set.to, set.slots});
  }
  EXPECT_THAT(PlanSlots(map), IsEmpty());
  for (SlotMove& move : map.moves) move.cancelled = true;
  EXPECT_EQ(PlanSlots(map), plan);
}

TEST(SlotPlanTest, AGroupThatIsToGoGivesEverythingAndFirst) {
  ClusterMap map = MapWith({kServing, kDraining, kServing, kServing},
                           {GroupId(0), GroupId(1), GroupId(2)});
  size_t given = 0;
  bool others = false;
  for (const SlotSet& set : PlanSlots(map)) {
    EXPECT_NE(set.to, GroupId(1));
    others = others || set.from != GroupId(1);
    if (set.from != GroupId(1)) continue;
    EXPECT_FALSE(others) << "a group that stays gives first";
    given += set.slots.size();
  }
  EXPECT_EQ(given, Held(map, 1));
}

uint64_t Bytes(const ClusterMap& map, const std::vector<uint64_t>& sizes,
               uint64_t group) {
  uint64_t bytes = 0;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (map.slots[slot] == GroupId(group)) bytes += sizes[slot];
  }
  return bytes;
}

TEST(SlotPlanTest, LargeSlotsGoToTheGroupThatHoldsLeast) {
  ClusterMap map = MapWith({kServing, kServing, kServing},
                           {GroupId(0), GroupId(1), GroupId(2)});
  std::vector<uint64_t> sizes(kSlotCount, 100);
  EXPECT_FALSE(PlanSizes(map, {}, 0)) << "nobody knows";
  EXPECT_FALSE(PlanSizes(map, sizes, 0)) << "they are equal";
  // One slot in fifty of group 1 holds as much as a hundred others.
  int large = 0;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (map.slots[slot] == GroupId(1) && slot % 50 == 0) {
      sizes[slot] = 10'000;
      ++large;
    }
  }
  ASSERT_GT(large, 10);
  EXPECT_FALSE(PlanSizes(map, sizes, 1'000'000)) << "that is not worth it";
  int sets = 0;
  while (const std::optional<SlotSet> set = PlanSizes(map, sizes, 0)) {
    ASSERT_LT(++sets, 10);
    EXPECT_EQ(set->from, GroupId(1));
    for (Slot slot : set->slots) map.slots[slot] = set->to;
    EXPECT_THAT(PlanSlots(map), IsEmpty()) << "their numbers stay equal";
  }
  EXPECT_GT(sets, 0);
  const uint64_t mean =
      (Bytes(map, sizes, 0) + Bytes(map, sizes, 1) + Bytes(map, sizes, 2)) / 3;
  for (uint64_t group : {0, 1, 2}) {
    EXPECT_NEAR(Bytes(map, sizes, group), mean, mean / 5.0 + 1) << group;
  }
  // One that is larger than all else stays where it is.
  sizes.assign(kSlotCount, 0);
  sizes[7] = 1'000'000;
  EXPECT_FALSE(PlanSizes(map, sizes, 0));
}

}  // namespace
}  // namespace kv739::kv
