// The rules of the group size, from the cluster file to the plan of a resize.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/zone_layout.h"
#include "kv/directory/map_epoch.h"
#include "server/membership/group_changes.h"
#include "server/membership/removal_plan.h"
#include "server/membership/zone_spread.h"

namespace kv739::server::group_size_test {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr char kThree[] = "group_size=3\n";

bool AllAreThere(raft::NodeId /*node*/) { return true; }

kv::ClusterMap FirstMap(std::string text, size_t servers) {
  for (size_t i = 0; i < servers; ++i) absl::StrAppend(&text, "h", i, ":1\n");
  return kv::InitialClusterMap(kv::ParseClusterFile(text, "f").value());
}

class GroupSize : public ::testing::Test {
 protected:
  void Begin(const std::string& header, size_t servers) {
    map_ = FirstMap(header, servers);
    Apply(kv::RaiseLevel{kv::kFeatureLevel, 0, 1});
  }
  void Apply(const kv::DirectoryChange& change) {
    const auto after = kv::ApplyDirectoryChange(
        &map_, *kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(change)));
    ASSERT_TRUE(after.ok()) << after.status();
    map_ = kv::DecodeClusterMap(kv::EncodeClusterMap(*after)).value();
    ASSERT_EQ(map_, *after);
  }
  void Settle() {
    for (const kv::GroupInfo& group : std::vector(map_.groups)) {
      Apply(kv::GroupSettled{group.id, group.settled + 1, group.target});
    }
  }
  ResizePlan Resize(uint32_t size, const IsThere& is_there = AllAreThere) {
    Apply(kv::SetGroupSize{size});
    ResizePlan plan = PlanResize(map_, is_there);
    for (const auto& change : plan.changes) Apply(kv::SetTarget{change});
    Settle();
    return plan;
  }
  void Join() {
    const size_t n = map_.nodes.size();
    Apply(kv::AddNode{{raft::NodeId(n), {absl::StrCat("h", n), 1}}});
  }
  // A letter for each voter of group 0, in the order of their ids.
  void SetZones(const std::string& zones) {
    const std::vector<raft::NodeId> voters = map_.groups[0].target;
    for (size_t i = 0; i < zones.size(); ++i) {
      Apply(kv::SetZone{voters[i], zones.substr(i, 1)});
    }
  }
  std::vector<size_t> Sizes() const {
    std::vector<size_t> sizes(map_.groups.size());
    std::ranges::transform(map_.groups, sizes.begin(), [](const auto& group) {
      return kv::FinalVoters(group).size();
    });
    return sizes;
  }

  kv::ClusterMap map_;
};

TEST_F(GroupSize, TheFileTakesThreeOrFiveOnce) {
  for (const char* size : {"", "1", "4", "7", "-3", "3x", "4294967299"}) {
    const auto file =
        kv::ParseClusterFile(absl::StrCat("group_size=", size), "f");
    EXPECT_THAT(file.status().message(), HasSubstr("must be 3 or 5")) << size;
  }
  EXPECT_THAT(kv::ParseClusterFile("group_size=3\ngroup_size=3", "f")
                  .status()
                  .message(),
              HasSubstr("set twice"));
}

TEST_F(GroupSize, OnlyThreeChangesTheFirstMap) {
  EXPECT_EQ(FirstMap("group_size=5\n", 9), FirstMap("", 9));
  for (const size_t servers : {3, 9}) {
    EXPECT_NE(FirstMap(kThree, servers).cluster_id,
              FirstMap("", servers).cluster_id);
  }
  map_ = FirstMap(kThree, 10);
  EXPECT_THAT(Sizes(), ElementsAre(3, 3, 3));
  EXPECT_THAT(map_.Spares(), ElementsAre(map_.nodes[9].id));
  EXPECT_EQ(map_.feature_level, 1u);
}

TEST_F(GroupSize, TheFirstGroupsAreSpreadOverZones) {
  std::string text = kThree;
  for (int i = 0; i < 9; ++i)
    absl::StrAppend(&text, "h", i, ":1 zone=", i / 3, "\n");
  map_ = FirstMap(text, 0);
  for (size_t i = 0; i < 9; ++i) map_.nodes[i].zone = absl::StrCat(i / 3);
  EXPECT_EQ(kv::GroupsAtZoneRisk(map_), 0u);
}

// Released servers compare the second byte with their own level.
TEST_F(GroupSize, TheHeaderOfAFirstMapHasTheLevelThatItNeeds) {
  const kv::ClusterMap first = FirstMap(kThree, 3);
  const std::string bytes = kv::EncodeClusterMap(first);
  EXPECT_EQ(absl::BytesToHexString(bytes.substr(0, 2)), "0c0e");
  EXPECT_EQ(absl::BytesToHexString(bytes.substr(bytes.size() - 10, 2)), "0301");
  EXPECT_EQ(kv::DecodeClusterMap(bytes).value(), first);
  EXPECT_EQ(kv::DecodeMapEpoch(bytes).value(), 1u);
  EXPECT_EQ(
      absl::BytesToHexString(kv::EncodeDirectoryChange(kv::SetGroupSize{3})),
      "012203");
}

TEST_F(GroupSize, AChangeNeedsItsLevelAndLeavesTheGroups) {
  map_ = FirstMap("", 5);
  const auto set = [this](uint32_t size) {
    return kv::ApplyDirectoryChange(&map_, kv::SetGroupSize{size}).status();
  };
  EXPECT_TRUE(set(5).ok());
  EXPECT_TRUE(absl::IsUnavailable(set(3)));
  Begin("", 5);
  EXPECT_TRUE(absl::IsInvalidArgument(set(4)));
  Apply(kv::SetGroupSize{3});
  EXPECT_THAT(Sizes(), ElementsAre(5));
  Apply(kv::SetGroupSize{5});
  EXPECT_LT(kv::EncodeClusterMap(map_)[0], 12);
}

TEST_F(GroupSize, ThreeServersThatJoinFormAGroup) {
  Begin(kThree, 3);
  Join();
  Join();
  ASSERT_THAT(Sizes(), ElementsAre(3));
  EXPECT_THAT(PlanGroup(map_, {}, AllAreThere).status().message(),
              HasSubstr("a group needs 3"));
  Join();
  Join();
  Apply(PlanGroup(map_, {}, AllAreThere).value());
  EXPECT_THAT(Sizes(), ElementsAre(3, 3));
}

TEST_F(GroupSize, EachOfThreeServersGetsAGroupToLead) {
  Begin(kThree, 3);
  Apply(kv::AddSiblings{});
  EXPECT_EQ(map_.groups_per_five, 3u);
  EXPECT_THAT(Sizes(), ElementsAre(3, 3, 3));
}

TEST_F(GroupSize, ARemovalKeepsTheNumberOfVoters) {
  Begin("", 8);
  Apply(kv::SetGroupSize{3});
  Apply(PlanRemoval(map_, {map_.nodes[0].id}, AllAreThere).value().front());
  EXPECT_THAT(Sizes(), ElementsAre(5));

  // Without a spare, group 1 closes, and only one of its servers is needed.
  Begin(kThree, 6);
  Apply(PlanRemoval(map_, {map_.nodes[0].id}, AllAreThere).value().front());
  EXPECT_EQ(map_.groups[1].state, kv::GroupState::kDraining);
  EXPECT_THAT(Sizes(), ElementsAre(3, 3));
}

TEST_F(GroupSize, ARecoveryRefillsToThree) {
  Begin(kThree, 5);
  for (int i = 0; i < 3; ++i) Join();
  const std::vector<raft::NodeId> voters = map_.groups[0].target;
  kv::ChangeRecovery change;
  change.order = {1,
                  7,
                  {raft::Term(9), raft::Index(9)},
                  {voters[0], voters[1]},
                  {{kv::kDirectoryGroup, voters[2]}}};
  Apply(change);
  EXPECT_THAT(Sizes(), ElementsAre(3));
}

TEST_F(GroupSize, FourVotersInThreeZonesBecomeThree) {
  Begin(kThree, 5);
  std::vector<raft::NodeId> four = map_.groups[0].target;
  four.insert(std::ranges::lower_bound(four, map_.nodes[3].id),
              map_.nodes[3].id);
  Apply(kv::SetTarget{{kv::kDirectoryGroup, map_.groups[0].target, four}});
  Settle();
  SetZones("aabc");
  Apply(kv::SetZone{map_.nodes[4].id, "b"});
  EXPECT_EQ(PlanOddSize(map_, AllAreThere).value().group.target.size(), 3u);
  Apply(kv::SetGroupSize{5});
  EXPECT_EQ(PlanOddSize(map_, AllAreThere).value().group.target.size(), 5u);
}

TEST_F(GroupSize, ShrinkingKeepsReachableVoters) {
  Begin("", 5);
  const std::vector<raft::NodeId> voters = map_.groups[0].target;
  Resize(3, [&](raft::NodeId id) { return id > voters[1]; });
  EXPECT_THAT(map_.groups[0].target,
              ElementsAre(voters[2], voters[3], voters[4]));
}

TEST_F(GroupSize, ShrinkingKeepsAVoterOfEachZone) {
  Begin("", 5);
  SetZones("aabbc");
  Resize(3);
  EXPECT_THAT(Sizes(), ElementsAre(3));
  EXPECT_EQ(kv::GroupsAtZoneRisk(map_), 0u);
}

TEST_F(GroupSize, ShrinkingSkipsChangingAndUnhealthyGroups) {
  Begin("", 16);
  Apply(PlanRemoval(map_, {map_.nodes[0].id}, AllAreThere).value().front());
  const std::vector<raft::NodeId> sick = map_.groups[1].target;
  const ResizePlan plan = Resize(3, [&](raft::NodeId id) {
    return std::count(sick.begin(), sick.begin() + 3, id) == 0;
  });
  EXPECT_THAT(plan.skipped, ElementsAre(raft::GroupId(0), raft::GroupId(1)));
  EXPECT_THAT(Sizes(), ElementsAre(5, 5, 3));
}

TEST_F(GroupSize, SiblingsStayTogetherAfterAnInterruption) {
  Begin("groups_per_five=3\n", 5);
  const std::vector<raft::NodeId> all = map_.groups[0].target;
  Apply(kv::SetTarget{{kv::kDirectoryGroup, all, {all[2], all[3], all[4]}}});
  Resize(3);
  EXPECT_THAT(map_.Spares(), ::testing::UnorderedElementsAre(all[0], all[1]));
  EXPECT_EQ(Resize(5).missing_servers, 0u);
  EXPECT_THAT(Sizes(), Each(5));
}

TEST_F(GroupSize, GrowingCountsTheServersThatAreMissing) {
  Begin("group_size=3\ngroups_per_five=2\n", 7);
  EXPECT_EQ(Resize(5).missing_servers, 3u);
  EXPECT_THAT(Sizes(), ElementsAre(4, 4, 3, 3));
  for (int i = 0; i < 3; ++i) Join();
  EXPECT_THAT(Sizes(), Each(5));
}

TEST_F(GroupSize, AGrowingGroupStillSurvivesTheLossOfAZone) {
  Begin(kThree, 4);
  SetZones("abc");
  Apply(kv::SetZone{map_.Spares().at(0), "a"});
  EXPECT_EQ(Resize(5).missing_servers, 2u);
  EXPECT_THAT(Sizes(), ElementsAre(3));
}

TEST_F(GroupSize, GrowingTakesOnlySparesThatFit) {
  Begin(kThree, 5);
  Apply(kv::SetGroupSize{5});
  RemovalOptions options;
  options.fits = [this](raft::GroupId, raft::NodeId id) {
    return id != map_.nodes[3].id;
  };
  const ResizePlan plan = PlanResize(map_, AllAreThere, options);
  EXPECT_EQ(plan.missing_servers, 1u);
  EXPECT_THAT(plan.changes.at(0).target, ::testing::Contains(map_.nodes[4].id));
}

}  // namespace
}  // namespace kv739::server::group_size_test
