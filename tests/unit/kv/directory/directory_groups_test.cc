// Groups that are formed, drained and closed, as the directory has it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/ring.h"
#include "kv/directory/directory.h"

namespace kv739::kv {
namespace {

using raft::GroupId;
using raft::Index;
using raft::NodeId;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using NodeIds = std::vector<NodeId>;

NodeIds Ids(const std::vector<uint64_t>& numbers) {
  NodeIds ids;
  for (uint64_t n : numbers) ids.emplace_back(n);
  return ids;
}

// Nodes 1 to `nodes`, of which each full five form a group but the last
// `spares`; feature level 1.
ClusterMap MapOf(uint64_t nodes, uint64_t spares,
                 uint32_t groups_per_five = 1) {
  ClusterMap map;
  map.cluster_id = 7;
  map.epoch = 1;
  map.feature_level = 1;
  map.groups_per_five = groups_per_five;
  std::vector<GroupId> ids;
  for (uint64_t id = 1; id <= nodes; ++id) {
    NodeInfo node;
    node.id = NodeId(id);
    node.address = {absl::StrCat("h", id), 5000};
    map.nodes.push_back(node);
    if (id % 5 != 0 || id > nodes - spares) continue;
    for (uint32_t n = 0; n < groups_per_five; ++n) {
      GroupInfo group;
      group.id = GroupId(ids.size());
      group.members = group.target = Ids({id - 4, id - 3, id - 2, id - 1, id});
      ids.push_back(group.id);
      map.groups.push_back(group);
    }
  }
  map.slots = AssignSlots(ids);
  return map;
}

class DirectoryGroupsTest : public ::testing::Test {
 protected:
  // Applies it as it comes out of the log, and once more: what is asked for
  // again changes nothing.
  absl::Status Do(const DirectoryChange& change) {
    const auto decoded = DecodeDirectoryChange(EncodeDirectoryChange(change));
    if (!decoded.ok()) return decoded.status();
    const auto after = ApplyDirectoryChange(&map_, *decoded);
    if (!after.ok()) return after.status();
    EXPECT_TRUE(CheckClusterMap(*after).ok()) << CheckClusterMap(*after);
    map_ = *after;
    const auto read = DecodeClusterMap(EncodeClusterMap(map_));
    EXPECT_TRUE(read.ok() && *read == map_) << read.status();
    const auto again = ApplyDirectoryChange(&map_, change);
    EXPECT_TRUE(again.ok() && *again == map_) << again.status();
    return absl::OkStatus();
  }
  const GroupInfo& group(uint64_t id) { return *map_.FindGroup(GroupId(id)); }
  NodeState state(uint64_t id) { return map_.FindNode(NodeId(id))->state; }
  // The slots of a group go to another one.
  void GiveAll(uint64_t from, uint64_t to) {
    StartMove move;
    move.to = GroupId(to);
    for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
      if (map_.slots[slot] == GroupId(from)) {
        move.slots.push_back(static_cast<Slot>(slot));
      }
    }
    ASSERT_TRUE(ApplyDirectoryChange(&map_, move).ok());
    map_ = *ApplyDirectoryChange(&map_, move);
    while (!map_.moves.empty()) {
      ASSERT_TRUE(Do(MoveEnded{map_.moves.front().id, true}).ok());
    }
  }

  ClusterMap map_ = MapOf(10, 5);
};

TEST_F(DirectoryGroupsTest, AGroupIsBornWithOneVoterAndServesWithAll) {
  const NodeIds five = Ids({6, 7, 8, 9, 10});
  ASSERT_TRUE(Do(FormGroup{GroupId(1), NodeId(8), five, {}}).ok());
  EXPECT_EQ(group(1).members, Ids({8}));
  EXPECT_EQ(group(1).target, five);
  EXPECT_TRUE(group(1).unborn());
  EXPECT_THAT(map_.Spares(), IsEmpty());
  EXPECT_THAT(Do(StartMove{{1, 2}, GroupId(1)}).message(),
              HasSubstr("until it has all of its voters"));

  ASSERT_TRUE(Do(GroupSettled{GroupId(1), Index(3), Ids({8}), 0}).ok());
  EXPECT_FALSE(group(1).unborn());
  EXPECT_EQ(group(1).state, GroupState::kForming);
  ASSERT_TRUE(Do(GroupSettled{GroupId(1), Index(9), five, 0}).ok());
  EXPECT_EQ(group(1).state, GroupState::kServing);
  EXPECT_TRUE(ApplyDirectoryChange(&map_, StartMove{{1, 2}, GroupId(1)}).ok());
}

TEST_F(DirectoryGroupsTest, EveryFiveHasAsManyGroupsAsTheOthers) {
  map_ = MapOf(10, 5, 3);
  ASSERT_TRUE(
      Do(FormGroup{GroupId(3), NodeId(9), Ids({6, 7, 8, 9, 10}), {}}).ok());
  ASSERT_EQ(map_.groups.size(), 6u);
  EXPECT_EQ(group(3).members, Ids({9}));
  EXPECT_EQ(group(4).members, Ids({10}));
  EXPECT_EQ(group(5).members, Ids({6}));
}

TEST_F(DirectoryGroupsTest, AnotherIdTakesThePlaceOfAGroupThatNeverWas) {
  const NodeIds five = Ids({6, 7, 8, 9, 10});
  ASSERT_TRUE(Do(FormGroup{GroupId(1), NodeId(6), five, {}}).ok());
  ASSERT_TRUE(Do(FormGroup{GroupId(2), NodeId(7), five, GroupId(1)}).ok());
  EXPECT_EQ(map_.FindGroup(GroupId(1)), nullptr);
  EXPECT_EQ(group(2).members, Ids({7}));
  // It is there after all: a leader with an older map comes too late.
  ASSERT_TRUE(Do(GroupSettled{GroupId(2), Index(9), five, 0}).ok());
  EXPECT_TRUE(
      absl::IsAborted(Do(FormGroup{GroupId(3), NodeId(8), five, GroupId(2)})));
}

TEST_F(DirectoryGroupsTest, GroupsThatCannotBeAreNotFormed) {
  const NodeIds five = Ids({6, 7, 8, 9, 10});
  EXPECT_TRUE(absl::IsAborted(Do(FormGroup{GroupId(2), NodeId(6), five, {}})));
  EXPECT_TRUE(
      absl::IsInvalidArgument(Do(FormGroup{GroupId(1), NodeId(1), five, {}})));
  EXPECT_THAT(
      Do(FormGroup{GroupId(1), NodeId(5), Ids({5, 6, 7}), {}}).message(),
      HasSubstr("h5:5000 is already a member of group 0"));
  EXPECT_THAT(Do(FormGroup{GroupId(1), NodeId(6), Ids({6, 7}), {}}).message(),
              HasSubstr("fewer than 3"));
}

TEST_F(DirectoryGroupsTest, ADrainedGroupIsClosedWithoutSlotsAndItsIdIsGone) {
  map_ = MapOf(10, 0);
  ASSERT_TRUE(Do(DrainGroup{GroupId(1)}).ok());
  EXPECT_THAT(Do(StartMove{{1, 2}, GroupId(1)}).message(),
              HasSubstr("is being removed"));
  EXPECT_THAT(Do(CloseGroup{GroupId(1)}).message(),
              HasSubstr("still owns slots"));
  GiveAll(1, 0);
  ASSERT_TRUE(Do(CloseGroup{GroupId(1)}).ok());
  EXPECT_EQ(map_.groups.size(), 1u);
  EXPECT_EQ(map_.NextGroup(), GroupId(2));
  EXPECT_EQ(map_.Spares(), Ids({6, 7, 8, 9, 10}));
  EXPECT_TRUE(map_.FindNode(NodeId(6))->set_free);
  EXPECT_FALSE(map_.FindNode(NodeId(1))->set_free);
  // They may be asked for again.
  ASSERT_TRUE(
      Do(FormGroup{GroupId(2), NodeId(6), Ids({6, 7, 8, 9, 10}), {}}).ok());
  EXPECT_FALSE(map_.FindNode(NodeId(6))->set_free);
}

TEST_F(DirectoryGroupsTest, GroupZeroAndTheLastThatCouldServeStay) {
  EXPECT_THAT(Do(DrainGroup{GroupId(0)}).message(),
              HasSubstr("cannot be removed"));
  ASSERT_TRUE(
      Do(FormGroup{GroupId(1), NodeId(6), Ids({6, 7, 8, 9, 10}), {}}).ok());
  ASSERT_TRUE(Do(DrainGroup{GroupId(1)}).ok());
  ASSERT_TRUE(Do(DrainGroup{GroupId(1), true}).ok());
  EXPECT_EQ(group(1).state, GroupState::kForming);
}

// It would be given up with its data if it had no majority for a while.
TEST_F(DirectoryGroupsTest, AGroupThatIsKeptWithItsSlotsIsNotANewOne) {
  map_ = MapOf(11, 1);
  const NodeIds before = group(1).target;
  ASSERT_TRUE(Do(SetTarget{{GroupId(1), before, Ids({6, 7, 8, 9, 11})}}).ok());
  ASSERT_TRUE(Do(DrainGroup{GroupId(1)}).ok());
  ASSERT_TRUE(Do(DrainGroup{GroupId(1), true}).ok());
  EXPECT_EQ(group(1).state, GroupState::kServing);
  EXPECT_TRUE(group(1).changing());
}

TEST_F(DirectoryGroupsTest, WhoLeavesADrainedGroupIsOutWhenThatIsClosed) {
  map_ = MapOf(10, 0);
  ASSERT_TRUE(Do(RemoveNode{NodeId(7), {}, {GroupId(1)}}).ok());
  EXPECT_EQ(state(7), NodeState::kLeaving);
  EXPECT_EQ(group(1).state, GroupState::kDraining);
  EXPECT_THAT(group(1).target, ElementsAre(NodeId(6), NodeId(7), NodeId(8),
                                           NodeId(9), NodeId(10)));
  EXPECT_THAT(Do(DrainGroup{GroupId(1), true}).message(),
              HasSubstr("h7:5000 is leaving the cluster"));
  GiveAll(1, 0);
  ASSERT_TRUE(Do(CloseGroup{GroupId(1)}).ok());
  EXPECT_EQ(state(7), NodeState::kLeft);
  EXPECT_EQ(map_.Spares(), Ids({6, 8, 9, 10}));
}

TEST_F(DirectoryGroupsTest, ACancelledMoveHoldsBalancingUntilItIsResumed) {
  map_ = MapOf(10, 0);
  const Slot slot = static_cast<Slot>(
      std::find(map_.slots.begin(), map_.slots.end(), GroupId(0)) -
      map_.slots.begin());
  map_ = *ApplyDirectoryChange(&map_, StartMove{{slot}, GroupId(1), 1});
  ASSERT_TRUE(Do(CancelMove{1}).ok());
  EXPECT_EQ(map_.balancing, Balancing::kHeld);
  ASSERT_TRUE(Do(SetBalancing{Balancing::kOn}).ok());
  ASSERT_TRUE(Do(CancelMove{1}).ok());
  EXPECT_EQ(map_.balancing, Balancing::kOn) << "asked for again";
}

AccessToken TokenOf(const std::string& name, char hash, Role role) {
  return {name, std::string(kTokenHashBytes, hash), {{role, "a/"}}, 99};
}

TEST_F(DirectoryGroupsTest, ATokenIsFoundByItsHashAndReplacedByItsName) {
  map_ = MapOf(5, 0);
  ASSERT_TRUE(Do(SetToken{TokenOf("ann", 'b', Role::kReader)}).ok());
  ASSERT_TRUE(Do(SetToken{TokenOf("bob", 'a', Role::kWriter)}).ok());
  EXPECT_EQ(map_.FindToken(std::string(kTokenHashBytes, 'a'))->name, "bob");
  EXPECT_EQ(*DecodeClusterMap(EncodeClusterMap(map_)), map_);
  EXPECT_THAT(Do(SetToken{TokenOf("eve", 'a', Role::kReader)}).message(),
              HasSubstr("bob already uses that token"));
  ASSERT_TRUE(Do(SetToken{TokenOf("ann", 'c', Role::kReader)}).ok());
  EXPECT_EQ(map_.FindToken(std::string(kTokenHashBytes, 'b')), nullptr);
  ASSERT_TRUE(Do(RemoveToken{"ann"}).ok());
  ASSERT_TRUE(Do(RemoveToken{"ann"}).ok());
  EXPECT_EQ(map_.tokens.size(), 1u);
  EXPECT_FALSE(Do(SetToken{TokenOf("ann", 'c', Role::kNode)}).ok());
  EXPECT_FALSE(Do(SetToken{TokenOf("", 'c', Role::kReader)}).ok());
}

TEST_F(DirectoryGroupsTest, EveryGroupGetsSiblingsOrNoneDoes) {
  map_ = MapOf(11, 1);
  ASSERT_TRUE(Do(DrainGroup{GroupId(1)}).ok());
  EXPECT_EQ(Do(AddSiblings{}).message(),
            "group 1 is changing; cannot add groups on the same servers until "
            "the change is complete");
  ASSERT_TRUE(Do(DrainGroup{GroupId(1), /*undo=*/true}).ok());
  ASSERT_TRUE(Do(AddSiblings{}).ok());
  EXPECT_EQ(map_.groups_per_five, 5u);
  ASSERT_EQ(map_.groups.size(), 10u);
  for (size_t i = 2; i < 10; ++i) {
    EXPECT_EQ(map_.groups[i].state, GroupState::kForming);
    EXPECT_EQ(map_.groups[i].target, map_.groups[i < 6 ? 0 : 1].members);
  }
}

}  // namespace
}  // namespace kv739::kv
