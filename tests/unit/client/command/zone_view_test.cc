// What the status says about the loss of a zone.
#include "client/admin/report/zone_view.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace kv739::admin {
namespace {

// One group with a voter for each letter, which is its zone. A capital is down,
// and `-` has no zone.
ZonesView ZonesOfGroup(const std::string& voters) {
  v1::GetMapResponse map;
  ClusterView view;
  GroupView& group = view.groups.emplace_back();
  group.leader = "h1:1";
  for (const char letter : voters) {
    v1::Node* node = map.add_nodes();
    node->set_id(map.nodes_size());
    node->set_address(absl::StrCat("h", node->id(), ":1"));
    if (letter != '-')
      node->set_zone(std::string(1, absl::ascii_tolower(letter)));
    ServerView& server = view.servers.emplace_back();
    MemberView& member = group.members.emplace_back();
    server.id = member.node = node->id();
    server.reachable = member.reachable = !absl::ascii_isupper(letter);
  }
  AddZones(map, &view);
  return view.zones;
}

TEST(ZoneView, SaysWhenAnyZoneMayBeLost) {
  const ZonesView zones = ZonesOfGroup("aabbc");
  EXPECT_TRUE(zones.survives);
  EXPECT_EQ(zones.summary, "the cluster survives the loss of any one zone");
  EXPECT_EQ(ZonesOfGroup("-----").summary, "");
}

TEST(ZoneView, NamesTheGroupThatDoesNotSurvive) {
  const ZonesView zones = ZonesOfGroup("aaabb");
  EXPECT_FALSE(zones.survives);
  EXPECT_EQ(
      zones.summary,
      "group 0 does not survive the loss of zone a (3 of 5 voters there); "
      "surviving the loss of a zone takes three zones");
  EXPECT_EQ(ZonesJson(zones)["at_risk"].dump(), R"([{"group":0,"zone":"a"}])");
}

TEST(ZoneView, VotersThatAreDownDoNotCount) {
  EXPECT_EQ(ZonesOfGroup("Aabbc").summary,
            "group 0 does not survive the loss of zone b (2 of 5 voters there, "
            "1 down)");
  EXPECT_EQ(ZonesOfGroup("aabbC").at_risk.size(), 2u);
  EXPECT_EQ(ZonesOfGroup("abcdE").summary,
            "zone e is down; the cluster survives the loss of one more zone");
}

TEST(ZoneView, PromisesNothingWhileAVoterHasNoZone) {
  const ZonesView zones = ZonesOfGroup("aabb-");
  EXPECT_FALSE(zones.survives);
  EXPECT_EQ(zones.summary,
            "h5:1 has no zone; voters are spread only when each has a zone");
}

}  // namespace
}  // namespace kv739::admin
