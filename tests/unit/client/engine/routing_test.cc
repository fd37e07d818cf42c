#include "client/engine/routing.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

using ::testing::HasSubstr;

const raft::GroupId kGroup{0};

TEST(RouterTest, EverySlotHasATargetOfItsGroup) {
  const kv::ClusterMap map = MapOf(10);
  Router router(map, 3);
  std::set<raft::GroupId> groups;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    const raft::GroupId group = router.GroupOf(static_cast<kv::Slot>(slot));
    groups.insert(group);
    const auto node = router.Target(group);
    ASSERT_TRUE(node.has_value());
    const auto address = kv::Address::Parse(router.AddressOf(*node));
    const kv::NodeInfo* info = map.FindNode(*address);
    ASSERT_NE(info, nullptr);
    const auto& members = map.FindGroup(group)->members;
    EXPECT_NE(std::find(members.begin(), members.end(), info->id),
              members.end());
  }
  EXPECT_EQ(groups.size(), 2u);
}

class RouterPromotionTest : public testing::Test {
 protected:
  RouterPromotionTest() {
    east_.generation = 1;
    west_.generation = 2;
    router_.FollowPromotions();
    router_.Update(east_);
  }
  static kv::ClusterMap Promoted(kv::ClusterMap map, uint64_t from,
                                 uint64_t term = 0) {
    map.restore.standby = {.term = term, .promoted = true, .primary = from};
    return map;
  }
  void Demote() {
    kv::ClusterMap map = router_.map();
    ++map.epoch;
    map.restore.standby = {.demoted = true};
    ASSERT_TRUE(router_.Update(map));
  }
  // The list names the servers of `map`, which all give it. No others respond.
  bool Offer(const kv::ClusterMap& map) {
    router_.SetFileMap(map);
    for (const NodeIndex node : router_.sources()) router_.GaveNoMap(node);
    for (const NodeIndex node : router_.Listed()) router_.Update(map, node);
    return router_.cluster() == kv::IdentityOf(map);
  }

  kv::ClusterMap east_ = MapOf(3, "10.0.0.1");
  kv::ClusterMap west_ = MapOf(3, "10.0.0.2");
  Router router_{east_, 0};
};

TEST_F(RouterPromotionTest, AChangedListLeadsOnlyToItsOwnStandby) {
  EXPECT_FALSE(Offer(west_));
  EXPECT_FALSE(Offer(Promoted(west_, 7)));
  Demote();
  EXPECT_FALSE(Offer(Promoted(west_, 7)));
  EXPECT_TRUE(Offer(Promoted(west_, 1)));
}

TEST_F(RouterPromotionTest, ADrillMovesNoClient) {
  EXPECT_FALSE(router_.Update(Promoted(west_, 1)));
  Demote();
  EXPECT_TRUE(router_.Update(Promoted(west_, 1)));
}

TEST_F(RouterPromotionTest, ALostPrimaryNeedsANewPromotion) {
  ASSERT_TRUE(Offer(Promoted(west_, 1)));
  ASSERT_TRUE(Offer(Promoted(east_, 2)));
  EXPECT_FALSE(Offer(Promoted(west_, 1)));
  EXPECT_TRUE(Offer(Promoted(west_, 1, /*term=*/1)));
}

TEST(RouterTest, FindsItsClusterAtTheAddressesOfAChangedFile) {
  kv::ClusterMap own = MapOf(3);
  own.generation = 1;
  Router router(MapOf(3), 0);
  router.Update(own);
  const std::vector<NodeIndex> added = router.SetFileMap(MapOf(3, "10.1.0.1"));
  ASSERT_EQ(added.size(), 3u);
  ++own.epoch;
  for (kv::NodeInfo& node : own.nodes) node.address.host = "10.1.0.1";
  EXPECT_TRUE(router.Update(own, added[0]));
  EXPECT_THAT(added, testing::Contains(router.Target(kGroup)));
}

TEST(RouterTest, FollowsTheNamedLeader) {
  Router router(MapOf(5), 0);
  const NodeIndex first = *router.Target(kGroup);
  const NodeIndex other = (first + 2) % 5;
  EXPECT_TRUE(router.NotLeader(kGroup, first, router.AddressOf(other), 0));
  EXPECT_EQ(router.Target(kGroup), other);
}

TEST(RouterTest, OfManyFailuresOfOneMemberTheFirstMovesTheGroupOn) {
  Router router(MapOf(5), 0);
  const NodeIndex first = *router.Target(kGroup);
  router.Failed(kGroup, first, 0);
  const NodeIndex second = *router.Target(kGroup);
  EXPECT_NE(second, first);
  router.Failed(kGroup, first, 0);
  EXPECT_FALSE(router.NotLeader(kGroup, first, "", 0));
  EXPECT_EQ(router.Target(kGroup), second);
}

TEST(RouterTest, FailuresVisitEveryMember) {
  Router router(MapOf(5), 2);
  std::set<NodeIndex> visited;
  for (int i = 0; i < 5; ++i) {
    visited.insert(*router.Target(kGroup));
    router.Failed(kGroup, *router.Target(kGroup), 0);
  }
  EXPECT_EQ(visited.size(), 5u);
}

TEST(RouterTest, NamesThatAreNoneOrTheMemberItselfAreNotFollowed) {
  Router router(MapOf(5), 0);
  for (const char* name : {"", "nonsense", ":1", "host:99999999"}) {
    const NodeIndex node = *router.Target(kGroup);
    EXPECT_FALSE(router.NotLeader(kGroup, node, name, 0)) << name;
    EXPECT_NE(router.Target(kGroup), node) << name;
  }
  const NodeIndex node = *router.Target(kGroup);
  EXPECT_FALSE(router.NotLeader(kGroup, node, router.AddressOf(node), 0));
  EXPECT_NE(router.Target(kGroup), node);
}

TEST(RouterTest, AddressesAreBounded) {
  Router router(MapOf(5), 0);
  for (size_t i = 0; i < 3 * kMaxAddresses; ++i) {
    router.NotLeader(kGroup, *router.Target(kGroup),
                     "10.1.0.1:" + std::to_string(1 + i % 60000), 0);
  }
  EXPECT_LE(router.node_count(), kMaxAddresses);
}

TEST(RouterTest, TakesNewerMapsOfItsClusterAlone) {
  Router router(MapOf(10), 0);
  const NodeIndex leader = *router.Target(kGroup) == 3 ? 2 : 3;
  router.NotLeader(kGroup, *router.Target(kGroup), router.AddressOf(leader), 0);

  kv::ClusterMap next = MapOf(10);
  EXPECT_EQ(router.epoch(), 0u) << "the file's map is a guess";
  EXPECT_FALSE(router.Update(next)) << "a right one";
  EXPECT_EQ(router.epoch(), 1u);
  next.epoch = 7;
  next.slots.assign(kv::kSlotCount, kGroup);
  EXPECT_TRUE(router.Update(next));
  kv::ClusterMap foreign = next;
  foreign.cluster_id ^= 1;
  foreign.epoch = 8;
  EXPECT_FALSE(router.Update(foreign));
  EXPECT_EQ(router.epoch(), 7u);
  EXPECT_EQ(router.GroupOf(4095), kGroup);
  EXPECT_EQ(router.Target(kGroup), leader) << "a leader outlives the map";
  next.epoch = 6;
  EXPECT_FALSE(router.Update(next));
}

TEST(RouterTest, UnknownGroupHasNoTarget) {
  Router router(MapOf(5), 0);
  const raft::GroupId unknown{77};
  EXPECT_EQ(router.Target(unknown), std::nullopt);
  EXPECT_EQ(router.MemberCount(unknown), 0u);
  router.Failed(unknown, 0, 0);
  router.Succeeded(unknown, 0);
  EXPECT_FALSE(router.NotLeader(unknown, 0, "10.0.0.1:5001", 0));
}

// The id of a cluster is made from the file that it began with.
TEST(RouterTest, AnEditedFileFindsItsCluster) {
  kv::ClusterMap cluster = MapOf(5);
  cluster.cluster_id ^= 1;
  Router edited(MapOf(6), 0);
  EXPECT_TRUE(edited.Update(cluster)) << "it has most of the file's servers";
  EXPECT_EQ(edited.map().cluster_id, cluster.cluster_id);
  kv::ClusterMap other = MapOf(6);
  other.epoch = 9;
  EXPECT_FALSE(edited.Update(other)) << "and is the one from now on";

  Router foreign(MapOf(10), 0);
  EXPECT_FALSE(foreign.Update(cluster)) << "half of the servers is not most";
  cluster.nodes[0].state = kv::NodeState::kLeft;
  cluster.nodes[1].state = kv::NodeState::kLeft;
  Router old(MapOf(6), 0);
  EXPECT_FALSE(old.Update(cluster)) << "those that left do not count";
}

TEST(RouterTest, AFileWithoutASettingGivesWayToTheFirstMap) {
  kv::ClusterFile file = FileOf(5);
  file.groups_per_five = 2;
  const kv::ClusterMap cluster = kv::InitialClusterMap(file);
  Router router(MapOf(5), 0);
  ASSERT_EQ(cluster.epoch, router.map().epoch);
  EXPECT_TRUE(router.Update(cluster, 0));
  EXPECT_EQ(router.map(), cluster);
}

// The file has the first five of ten servers, under other names.
TEST(RouterTest, ServersThatAreSpelledOtherwiseAreLearned) {
  const kv::ClusterMap cluster = MapOf(10, "db");
  Router router(MapOf(5), 0);
  for (int asked = 0; asked < 5; ++asked) {
    ASSERT_TRUE(router.Undecided());
    const NodeIndex node = router.NextForMap();
    router.Named(node, "DB:" + router.AddressOf(node).substr(9));
    EXPECT_EQ(router.Update(cluster, node), asked == 4);
  }
  EXPECT_EQ(router.map(), cluster);
  std::set<std::string> members;
  for (int i = 0; i < 5; ++i) {
    const NodeIndex node = *router.Target(kGroup);
    members.insert(router.AddressOf(node));
    router.Failed(kGroup, node, 0);
  }
  EXPECT_EQ(members, (std::set<std::string>{"10.0.0.1:5000", "10.0.0.1:5001",
                                            "10.0.0.1:5002", "10.0.0.1:5003",
                                            "10.0.0.1:5004"}))
      << "they are reached as the file says";
  EXPECT_TRUE(router.NotLeader(kGroup, *router.Target(kGroup), "db:5002", 0));
  EXPECT_EQ(router.AddressOf(*router.Target(kGroup)), "10.0.0.1:5002");
}

// As behind a tunnel that leads to another server from some moment on.
TEST(RouterTest, ANameIsGivenUpWhenAnotherServerAnswersThere) {
  Router router(MapOf(3), 0);
  router.Named(0, "db:5000");
  router.GaveNoMap(1);
  router.GaveNoMap(2);
  ASSERT_TRUE(router.Update(MapOf(3, "db"), 0));
  while (*router.Target(kGroup) != 0) {
    router.Failed(kGroup, *router.Target(kGroup), 0);
  }
  EXPECT_TRUE(router.NotLeader(kGroup, 0, "db:5000", 0));
  EXPECT_EQ(router.AddressOf(*router.Target(kGroup)), "db:5000");
}

TEST(RouterTest, SaysThatServersCallThemselvesOtherwise) {
  Router router(MapOf(5), 0);
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(router.Explain(i), "");
    router.Named(i, "db" + router.AddressOf(i).substr(8));
    router.Update(MapOf(10, "db"), i);
  }
  EXPECT_EQ(router.Explain(0), "") << "it is reached as the file says";
  const std::optional<NodeIndex> unknown = router.Find("db:5007");
  ASSERT_TRUE(unknown.has_value());
  EXPECT_THAT(router.Explain(*unknown),
              HasSubstr(router.AddressOf(4) + " is db:"));
}

TEST(RouterTest, OneGoodAddressIsEnoughAndTwoClustersAreNone) {
  kv::ClusterMap cluster = MapOf(10, "db");
  for (const bool stranger : {false, true}) {
    Router router(MapOf(5), 0);
    for (int i = 0; i < 4; ++i) {
      const NodeIndex node = router.NextForMap();
      if (stranger && i == 0) {
        EXPECT_FALSE(router.Update(MapOf(7, "other"), node));
      } else {
        router.GaveNoMap(node);
      }
    }
    const NodeIndex last = router.NextForMap();
    EXPECT_EQ(router.Update(cluster, last), !stranger);
    EXPECT_EQ(router.Explain(last),
              stranger ? "the servers in the cluster file belong to different "
                         "clusters"
                       : "");
  }
}

// Wiped and begun again, with another number of groups or as it was.
TEST(RouterTest, AClusterThatWasMadeAnewIsFollowedOnceMostServersSaySo) {
  kv::ClusterMap old = MapOf(5);
  old.epoch = 7;
  kv::ClusterFile file = FileOf(5);
  file.groups_per_five = 2;
  for (const kv::ClusterMap& anew : {MapOf(5), kv::InitialClusterMap(file)}) {
    Router router(MapOf(5), 0);
    const NodeIndex first = router.NextForMap();
    ASSERT_TRUE(router.Update(old, first));
    for (int i = 0; i < 4; ++i) {
      EXPECT_FALSE(router.Update(anew, router.NextForMap()))
          << "the first server has not been asked again";
    }
    EXPECT_TRUE(router.Update(anew, first));
    EXPECT_EQ(router.map(), anew);
  }
}

TEST(RouterTest, TheMapIsAskedForAtServersOfTheMapAndOfTheFile) {
  Router router(MapOf(3), 0);
  kv::ClusterMap map = MapOf(5);
  map.cluster_id = router.map().cluster_id;
  map.epoch = 2;
  map.nodes.erase(map.nodes.begin());  // the file's first
  map.nodes[0].state = kv::NodeState::kLeft;
  ASSERT_TRUE(router.Update(map));
  std::multiset<std::string> asked;
  for (int i = 0; i < 4; ++i) {
    asked.insert(router.AddressOf(router.NextForMap()));
  }
  EXPECT_EQ(asked,
            (std::multiset<std::string>{"10.0.0.1:5000", "10.0.0.1:5002",
                                        "10.0.0.1:5003", "10.0.0.1:5004"}));
}

TEST(RouterTest, TheMapIsAskedForAtEveryNodeInTurn) {
  Router router(MapOf(10), 1);
  std::set<NodeIndex> asked;
  for (int i = 0; i < 10; ++i) asked.insert(router.NextForMap());
  EXPECT_EQ(asked.size(), 10u);
}

}  // namespace
}  // namespace kv739::client
