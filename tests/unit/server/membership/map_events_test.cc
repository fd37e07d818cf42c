#include "server/membership/map_events.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kv739::server {
namespace {

TEST(MapEventsTest, MembersOfGroupZeroReportEachChangeByAddress) {
  const kv::ClusterMap before = kv::InitialClusterMap(
      *kv::ParseClusterFile("a:1\nb:1\nc:1\nd:1\ne:1\nf:1\n", "test"));
  kv::ClusterMap now = before;
  ++now.epoch;
  now.nodes[1].state = kv::NodeState::kLeaving;
  now.nodes[5].id = raft::NodeId(7);
  now.nodes[5].address.host = "g";
  now.groups.emplace_back().id = raft::GroupId(1);
  now.restore.begun = 1;
  now.restore.running.emplace();

  const std::vector<MapEvent> events =
      MapEvents(before, now, before.nodes[0].id);
  const auto is = [](EventType type, const char* text) {
    return ::testing::FieldsAre(type, text);
  };
  constexpr EventType kMembers = EventType::kMembership;
  EXPECT_THAT(events,
              ::testing::ElementsAre(
                  is(kMembers, "server b:1 is leaving the cluster"),
                  is(kMembers, "server f:1 was removed from the cluster"),
                  is(kMembers, "server g:1 was added to the cluster"),
                  is(kMembers, "group 1 was added"),
                  is(EventType::kBackup, "restore 1 started")));
  EXPECT_TRUE(MapEvents(before, now, before.nodes[5].id).empty()) << "a spare";
  EXPECT_TRUE(MapEvents(now, now, before.nodes[0].id).empty());
}

TEST(MapEventsTest, AStandbyReportsItsRoleButNoStep) {
  kv::ClusterMap map =
      kv::InitialClusterMap(*kv::ParseClusterFile("a:1\nb:1\nc:1\n", "test"));
  const auto after = [&map](const kv::Standby& standby) {
    const kv::ClusterMap before = map;
    ++map.epoch;
    map.restore.begun += standby.follows() ? 1 : 0;
    map.restore.standby = standby;
    std::string text;
    for (const MapEvent& event : MapEvents(before, map, map.nodes[0].id)) {
      const auto& [type, line] = event;
      text += line;
    }
    return text;
  };
  EXPECT_EQ(after({.demoted = true}), "the cluster is demoted");
  EXPECT_EQ(after({.target = "1"}),
            "the cluster is being rebuilt as a standby");
  EXPECT_EQ(after({.target = "1", .reached = "1"}), "the cluster is a standby");
  EXPECT_EQ(after({.target = "2", .reached = "1"}), "");
  EXPECT_EQ(after({.reached = "2", .promoted = true}),
            "the cluster is a primary");
}

TEST(MapEventsTest, NamespacesAreNamedWithoutTheirPrefixes) {
  kv::ClusterMap before =
      kv::InitialClusterMap(*kv::ParseClusterFile("a:1\nb:1\nc:1\n", "test"));
  const kv::Usage one_key{1, 1};
  before.namespaces = {{{"freed", "a/", false, 1}, one_key},
                       {{"filled", "b/", false, 1}},
                       {{"old", "c/"}},
                       {{"same", "d/", false, 1}, one_key}};
  kv::ClusterMap now = before;
  ++now.epoch;
  now.namespaces[0] = {{"freed", "a/"}};
  now.namespaces[1].full = one_key;
  now.namespaces[2].name = "new";
  const auto says = [](const char* text) {
    return ::testing::FieldsAre(EventType::kStorage,
                                ::testing::StartsWith(text));
  };
  EXPECT_THAT(MapEvents(before, now, before.nodes[0].id),
              ::testing::ElementsAre(says("namespace old was removed"),
                                     says("namespace freed has new settings"),
                                     says("namespace freed has space again"),
                                     says("namespace filled is full"),
                                     says("namespace new was added")));
}

}  // namespace
}  // namespace kv739::server
