// Plans for groups that come and go, and for servers that take theirs along.
#include "server/membership/group_changes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using raft::NodeId;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class GroupChangesTest : public ::testing::Test {
 protected:
  static kv::ClusterMap MapOf(int servers) {
    kv::ClusterFile file;
    for (int i = 0; i < servers; ++i) {
      kv::ServerLine line;
      line.address = {"h", static_cast<uint16_t>(5000 + i)};
      file.servers.push_back(line);
    }
    kv::ClusterMap map = kv::InitialClusterMap(file);
    map.feature_level = kv::kFeatureLevel;
    return map;
  }
  static std::string Name(int server) {
    return absl::StrCat("h:", 5000 + server);
  }
  static NodeId Id(const kv::ClusterMap& map, int server) {
    return map.nodes[server].id;
  }

  std::set<NodeId> away_;
  IsThere is_there_ = [this](NodeId id) { return !away_.contains(id); };
};

TEST_F(GroupChangesTest, AGroupIsFormedOfFiveSparesThatAreThereOrAsNamed) {
  const kv::ClusterMap map = MapOf(9);
  EXPECT_THAT(PlanGroup(map, {}, is_there_).status().message(),
              HasSubstr("not enough spare servers: 4 available"));
  const auto named = PlanGroup(map, {Name(6), Name(5), Name(8)}, is_there_);
  ASSERT_TRUE(named.ok()) << named.status();
  EXPECT_THAT(named->target, SizeIs(3));
  EXPECT_EQ(named->id, GroupId(1));
  away_ = {Id(map, 6)};
  EXPECT_THAT(
      PlanGroup(map, {Name(6), Name(5), Name(8)}, is_there_).status().message(),
      HasSubstr("h:5006 is not connected"));
  EXPECT_TRUE(absl::IsNotFound(PlanGroup(map, {"x:1"}, is_there_).status()));
  EXPECT_THAT(
      PlanGroup(map, {Name(0), Name(5), Name(8)}, is_there_).status().message(),
      HasSubstr("is already a member of group 0"));
}

TEST_F(GroupChangesTest, OnlyAGroupThatCanGiveItsSlotsAwayIsDrained) {
  kv::ClusterMap map = MapOf(10);
  EXPECT_TRUE(PlanDrain(map, GroupId(1), false, is_there_).ok());
  EXPECT_FALSE(PlanDrain(map, GroupId(0), false, is_there_).ok());
  EXPECT_TRUE(
      absl::IsNotFound(PlanDrain(map, GroupId(7), false, is_there_).status()));
  away_ = {Id(map, 5), Id(map, 6), Id(map, 7)};
  EXPECT_THAT(PlanDrain(map, GroupId(1), false, is_there_).status().message(),
              HasSubstr("without a live majority"));
}

TEST_F(GroupChangesTest, TheThirdServerThatLeavesTakesItsGroupAlong) {
  kv::ClusterMap map = MapOf(10);
  for (const int server : {5, 6}) {
    const auto change = PlanRemoval(map, Name(server), is_there_);
    ASSERT_TRUE(change.ok()) << change.status();
    EXPECT_THAT(std::get<kv::RemoveNodes>(*change).drained, IsEmpty());
    map = *kv::ApplyDirectoryChange(&map, *change);
    kv::GroupInfo& group = map.groups[1];
    group.members = group.target;
  }
  // In the order of the map, where those that left are last.
  for (const int server : {7, 8}) {
    const auto change = PlanRemoval(map, Name(server), is_there_);
    ASSERT_TRUE(change.ok()) << change.status();
    EXPECT_THAT(std::get<kv::RemoveNodes>(*change).targets, IsEmpty());
    map = *kv::ApplyDirectoryChange(&map, *change);
    EXPECT_EQ(map.groups[1].state, kv::GroupState::kDraining);
  }
}

TEST_F(GroupChangesTest, NothingIsDrainedForWhichThereIsNoRoom) {
  const kv::ClusterMap map = MapOf(10);
  DirectoryParts parts;
  parts.check_plan = [](const kv::ClusterMap&, const kv::ClusterMap& after) {
    return after.groups[1].state == kv::GroupState::kDraining
               ? absl::FailedPreconditionError("full: 1")
               : absl::OkStatus();
  };
  const kv::DirectoryChange drain = kv::DrainGroup{GroupId(1)};
  EXPECT_EQ(CheckDrained(map, drain, parts).message(), "full: 1");
  EXPECT_TRUE(CheckDrained(map, kv::DrainGroup{GroupId(1), true}, parts).ok());
  EXPECT_EQ(
      CheckDrained(map, kv::RemoveNode{Id(map, 5), {}, {GroupId(1)}}, parts)
          .message(),
      "full: 1");
}

}  // namespace
}  // namespace kv739::server
