// Voters are spread over zones when a cluster begins, when groups are formed
// and servers removed, and afterwards by exchanges.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/zone_layout.h"
#include "server/membership/group_changes.h"
#include "server/membership/removal_plan.h"
#include "server/membership/zone_spread.h"

namespace kv739::server {
namespace zones_test {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

// One server for each letter, which is its zone; `-` has none.
kv::ClusterFile FileOf(const std::string& zones) {
  std::string text;
  for (size_t i = 0; i < zones.size(); ++i) {
    absl::StrAppend(&text, "h", i, ":5000",
                    zones[i] == '-' ? "" : " zone=" + zones.substr(i, 1), "\n");
  }
  return *kv::ParseClusterFile(text, "file");
}

void Apply(const kv::DirectoryChange& change, kv::ClusterMap* map) {
  const auto decoded =
      kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(change));
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  const auto after = kv::ApplyDirectoryChange(map, *decoded);
  ASSERT_TRUE(after.ok()) << after.status();
  const auto stored = kv::DecodeClusterMap(kv::EncodeClusterMap(*after));
  ASSERT_TRUE(stored.ok()) << stored.status();
  ASSERT_EQ(*stored, *after);
  *map = *after;
}

// The servers of `file` begin, further ones join, and all report their zones.
kv::ClusterMap Reported(const kv::ClusterFile& file, const std::string& zones) {
  kv::ClusterMap map = kv::InitialClusterMap(file);
  map.feature_level = kv::kFeatureLevel;
  for (size_t i = 0; i < zones.size(); ++i) {
    if (i >= map.nodes.size()) {
      Apply(kv::AddNode{{raft::NodeId(i), {absl::StrCat("h", i), 5000}}}, &map);
    }
    if (zones[i] == '-') continue;
    Apply(kv::SetZone{map.nodes[i].id, zones.substr(i, 1)}, &map);
  }
  return map;
}

// Consecutive fives are groups, whatever their zones.
kv::ClusterMap AsListed(const std::string& zones) {
  return Reported(FileOf(std::string(zones.size(), '-')), zones);
}

std::string Letters(const kv::ClusterMap& map,
                    const std::vector<raft::NodeId>& voters) {
  std::string letters;
  for (raft::NodeId id : voters) letters += map.FindNode(id)->zone;
  std::sort(letters.begin(), letters.end());
  return letters;
}

std::vector<std::string> Layout(const kv::ClusterMap& map) {
  std::vector<std::string> groups;
  groups.reserve(map.groups.size());
  for (const kv::GroupInfo& group : map.groups) {
    groups.push_back(Letters(map, group.target));
  }
  return groups;
}

MATCHER(SurvivesAZone, "") {
  return std::search_n(arg.begin(), arg.end(), 3, 'a') == arg.end() &&
         std::search_n(arg.begin(), arg.end(), 3, 'b') == arg.end() &&
         std::search_n(arg.begin(), arg.end(), 3, 'c') == arg.end() &&
         std::search_n(arg.begin(), arg.end(), 3, 'd') == arg.end();
}

const auto kAllThere = [](raft::NodeId) { return true; };
const auto kAllFit = [](const kv::ExchangeNodes&) { return true; };

// Returns the number of exchanges.
int ExchangeAll(kv::ClusterMap* map) {
  int count = 0;
  while (const auto exchange = PlanExchange(*map, kAllThere, kAllFit)) {
    if (++count > 100) break;
    Apply(*exchange, map);
    for (const kv::GroupInfo& group : std::vector(map->groups)) {
      if (!group.changing()) continue;
      Apply(kv::GroupSettled{group.id, group.settled + 1, group.target}, map);
    }
  }
  return count;
}

TEST(Zones, TheClusterFileChecksThem) {
  const auto error = [](const char* line) {
    return std::string(kv::ParseClusterFile(line, "f", 1).status().message());
  };
  EXPECT_EQ(error("h:1 zone=eu-west.1_a"), "");
  EXPECT_THAT(error("h:1 zone="), HasSubstr("f:1:10: zone= needs a name"));
  EXPECT_THAT(error("h:1 zone=a/b"), HasSubstr("invalid zone \"a/b\""));
  EXPECT_THAT(error("h:1 zone=a zone=b"), HasSubstr("set twice"));
  EXPECT_THAT(error("h:1 zome=a"), HasSubstr("did you mean \"zone\""));
}

TEST(Zones, ANewClusterIsSpread) {
  const std::string zones = "aaaaabbbbbccccc";
  EXPECT_THAT(Layout(Reported(FileOf(zones), zones)),
              ElementsAre("aabbc", "aabcc", "abbcc"));
  EXPECT_THAT(Layout(Reported(FileOf("aaaabbc"), "aaaabbc")),
              ElementsAre("aabbc"));
  EXPECT_THAT(Layout(Reported(FileOf("aabc"), "aabc")), ElementsAre("abc"));
}

TEST(Zones, TheClusterIdChangesOnlyWithTheGroups) {
  const auto id = [](const std::string& zones) {
    return kv::InitialClusterMap(FileOf(zones)).cluster_id;
  };
  EXPECT_EQ(id("abcababcab"), id("----------"));
  EXPECT_EQ(id("aaaabbbcc-"), id("----------"));
  EXPECT_NE(id("aaaabbbccc"), id("----------"));
  EXPECT_NE(id("aaaabbbccc"), id("cccaaaabbb"));
}

TEST(Zones, EveryLayoutThatCanBeSpreadIs) {
  std::mt19937 random(1);  // NOLINT(cert-msc51-cpp): reproducible
  int possible = 0;
  for (int round = 0; round < 150; ++round) {
    std::string zones(5 + random() % 14, ' ');
    const unsigned kinds = 2 + random() % 3;
    std::map<char, size_t> servers;
    for (char& zone : zones) {
      zone = static_cast<char>('a' + random() % kinds);
      ++servers[zone];
    }
    SCOPED_TRACE(zones);
    kv::ClusterMap map = AsListed(zones);
    EXPECT_LE(ExchangeAll(&map), 6 * static_cast<int>(map.groups.size()));
    size_t usable = 0;
    for (const auto& [zone, count] : servers) {
      usable += std::min(count, 2 * map.groups.size());
    }
    if (usable < 5 * map.groups.size()) continue;
    ++possible;
    EXPECT_THAT(Layout(map), Each(SurvivesAZone()));
    EXPECT_THAT(Layout(Reported(FileOf(zones), zones)), Each(SurvivesAZone()));
  }
  EXPECT_GT(possible, 30);
}

TEST(Zones, ASpareFreesAServerOfAnotherGroup) {
  kv::ClusterMap map = AsListed("aaabb" + std::string("aabcc") + "b");
  EXPECT_EQ(ExchangeAll(&map), 2);
  EXPECT_THAT(Layout(map), ElementsAre("aabbc", "aabbc"));
}

TEST(Zones, SiblingGroupsStayTogether) {
  kv::ClusterFile file = FileOf("----------");
  file.groups_per_five = 2;
  kv::ClusterMap map = Reported(file, "aaaabbbccc");
  ExchangeAll(&map);
  EXPECT_THAT(Layout(map), Each(SurvivesAZone()));
  EXPECT_EQ(map.groups[0].target, map.groups[1].target);
}

TEST(Zones, ExchangesWaitForZonesServersAndSpace) {
  EXPECT_FALSE(PlanExchange(AsListed("aaab-c"), kAllThere, kAllFit));
  EXPECT_FALSE(PlanExchange(AsListed("aaabb-"), kAllThere, kAllFit));
  EXPECT_TRUE(PlanExchange(AsListed("aaabbc-"), kAllThere, kAllFit));
  kv::ClusterMap map = AsListed("aaabbc");
  for (const size_t down : {3, 5}) {
    EXPECT_FALSE(PlanExchange(
        map, [&](raft::NodeId id) { return id != map.nodes[down].id; },
        kAllFit));
  }
  EXPECT_FALSE(PlanExchange(map, kAllThere,
                            [](const kv::ExchangeNodes&) { return false; }));
  const auto exchange = PlanExchange(map, kAllThere, kAllFit);
  ASSERT_TRUE(exchange);
  Apply(*exchange, &map);
  EXPECT_FALSE(PlanExchange(map, kAllThere, kAllFit));
  // A late copy must not undo it.
  EXPECT_TRUE(
      absl::IsAborted(kv::ApplyDirectoryChange(&map, *exchange).status()));
}

TEST(Zones, NewGroupsAndReplacementsAreSpread) {
  kv::ClusterMap map = Reported(FileOf("aabbc"), "aabbcaaaabbc");
  const auto formed = PlanGroup(map, {}, kAllThere);
  ASSERT_TRUE(formed.ok()) << formed.status();
  EXPECT_EQ(Letters(map, formed->target), "aabbc");

  const auto changes = PlanRemoval(map, {map.nodes[4].id}, kAllThere);
  ASSERT_TRUE(changes.ok()) << changes.status();
  Apply(changes->front(), &map);
  EXPECT_THAT(Layout(map), ElementsAre("aabbc"));
}

TEST(Zones, AFourthServerWaitsForAFifth) {
  kv::ClusterMap map = Reported(FileOf("abc"), "abca");
  const auto resize = [&map] {
    const auto settle = [&map] {
      const kv::GroupInfo group = map.groups[0];
      Apply(kv::GroupSettled{group.id, group.settled + 1, group.target}, &map);
    };
    settle();
    EXPECT_EQ(kv::GroupsAtZoneRisk(map), 1u);
    const auto change = PlanOddSize(map, kAllThere);
    ASSERT_TRUE(change);
    Apply(*change, &map);
    settle();
    EXPECT_EQ(kv::GroupsAtZoneRisk(map), 0u);
    EXPECT_FALSE(PlanOddSize(map, kAllThere));
  };
  resize();
  EXPECT_THAT(map.Spares(), ElementsAre(map.nodes[3].id));
  Apply(kv::AddNode{{raft::NodeId(9), {"h9", 5000}}}, &map);
  Apply(kv::SetZone{raft::NodeId(9), "b"}, &map);
  resize();
  EXPECT_THAT(Layout(map), ElementsAre("aabbc"));
  EXPECT_EQ(kv::GroupsAtZoneRisk(AsListed("-----")), std::nullopt);
}

TEST(Zones, ANewDiskKeepsTheZone) {
  kv::ClusterMap map = AsListed("aabbc");
  Apply(kv::AddNode{{raft::NodeId(9), map.nodes[4].address}}, &map);
  EXPECT_THAT(Layout(map), ElementsAre("aabbc"));
}

TEST(Zones, LeadersPreferOnlyAZoneThatExists) {
  const kv::ClusterMap map = AsListed("aabbc");
  EXPECT_TRUE(PlanLeaderZone(map, "b").ok());
  EXPECT_TRUE(PlanLeaderZone(map, "").ok());
  EXPECT_THAT(std::string(PlanLeaderZone(map, "d").status().message()),
              HasSubstr("the zones are a, b, c"));
}

TEST(Zones, TheirBytesDoNotChange) {
  const auto hex = [](const kv::DirectoryChange& change) {
    return absl::BytesToHexString(kv::EncodeDirectoryChange(change));
  };
  const raft::NodeId one(1);
  EXPECT_EQ(hex(kv::SetZone{one, "a"}), "011901000000000000000161");
  EXPECT_EQ(hex(kv::SetLeaderZone{"a"}), "011a0161");
  EXPECT_EQ(hex(kv::ExchangeNodes{one, raft::NodeId(2), 3}),
            "011b0100000000000000020000000000000003");
  EXPECT_EQ(hex(kv::SetAddress{one, {"h", 4}, 5, 6}),
            "011c01000000000000000168040506");
  kv::ClusterMap map = AsListed("abc");
  map.leader_zone = "b";
  const std::string bytes = kv::EncodeClusterMap(map);
  EXPECT_EQ(bytes[0], 8);
  // The zones come last, before the checksum.
  EXPECT_EQ(absl::BytesToHexString(bytes.substr(bytes.size() - 16, 8)),
            "0161016201630162");
}

}  // namespace
}  // namespace zones_test
}  // namespace kv739::server
