// Without zones, voters are spread over the hosts of their servers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/zone_layout.h"
#include "server/membership/removal_plan.h"
#include "server/membership/zone_spread.h"

namespace kv739::server::hosts_test {
namespace {

bool IsThere(raft::NodeId /*node*/) { return true; }

void Apply(const kv::DirectoryChange& change, kv::ClusterMap* map) {
  const auto after = kv::ApplyDirectoryChange(
      map, *kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(change)));
  ASSERT_TRUE(after.ok()) << after.status();
  const auto stored = kv::DecodeClusterMap(kv::EncodeClusterMap(*after));
  ASSERT_TRUE(stored.ok()) << stored.status();
  ASSERT_EQ(*stored, *after);
  *map = *after;
}

// One server for each letter, which is its host. The level rises by `levels`.
kv::ClusterMap Begun(const std::string& hosts,
                     const std::vector<uint32_t>& levels = {
                         kv::kFeatureLevel}) {
  std::string text;
  for (size_t i = 0; i < hosts.size(); ++i) {
    absl::StrAppend(&text, hosts.substr(i, 1), ":", 5000 + i, "\n");
  }
  kv::ClusterMap map = kv::InitialClusterMap(*kv::ParseClusterFile(text, "f"));
  for (const uint32_t level : levels) Apply(kv::RaiseLevel{level, 0, 1}, &map);
  return map;
}

// Makes all exchanges, and returns the hosts that a group cannot lose then.
std::string RisksAfterExchanges(kv::ClusterMap* map) {
  const auto fits = [](const kv::ExchangeNodes& /*exchange*/) { return true; };
  while (const auto exchange = PlanExchange(*map, IsThere, fits)) {
    Apply(*exchange, map);
    for (const kv::GroupInfo& group : std::vector(map->groups)) {
      Apply(kv::GroupSettled{group.id, group.settled + 1, group.target}, map);
    }
  }
  std::string risks;
  for (const char* host : {"a", "b", "c", "d", "e"}) {
    if (kv::GroupsAtHostRisk(*map, host) > 0U) risks += host;
  }
  return risks;
}

TEST(Hosts, ANewClusterIsSpread) {
  for (const char* hosts : {"aaabbbcccdddeee", "aaaaabbbbbccccc", "aaabbc"}) {
    kv::ClusterMap map = Begun(hosts);
    EXPECT_EQ(RisksAfterExchanges(&map), "") << hosts;
  }
}

TEST(Hosts, AnUpgradedClusterIsSpreadToo) {
  kv::ClusterMap map = Begun("aaabbbcccdddeee", {13, kv::kFeatureLevel});
  EXPECT_THAT(HostRiskNotice(map, "a"), ::testing::HasSubstr("host a"));
  EXPECT_EQ(HostRiskNotice(map, "b"), "");
  EXPECT_EQ(RisksAfterExchanges(&map), "");
}

TEST(Hosts, FewerThanThreeAreLeftAlone) {
  kv::ClusterMap two = Begun("aaaaabbbbb");
  const uint64_t epoch = two.epoch;
  EXPECT_EQ(RisksAfterExchanges(&two), "ab");
  EXPECT_EQ(two.epoch, epoch);
  EXPECT_EQ(kv::GroupsAtHostRisk(Begun("aaaaa"), "a"), std::nullopt);
}

TEST(Hosts, ZonesTakePrecedence) {
  kv::ClusterMap map = Begun("aaabbc");
  Apply(kv::SetZone{map.nodes[0].id, "z"}, &map);
  EXPECT_FALSE(SpreadsOverHosts(map));
  EXPECT_EQ(kv::GroupsAtHostRisk(map, "a"), std::nullopt);
}

TEST(Hosts, AReplacementComesFromAnotherHost) {
  kv::ClusterMap map = Begun("aabbcabd", {13, kv::kFeatureLevel});
  const auto changes = PlanRemoval(map, {map.nodes[4].id}, IsThere);
  ASSERT_TRUE(changes.ok()) << changes.status();
  const raft::NodeId on_d = map.nodes[7].id;
  Apply(changes->front(), &map);
  EXPECT_THAT(map.groups[0].target, ::testing::Contains(on_d));
}

TEST(Hosts, TheirBytesDoNotChange) {
  EXPECT_EQ(
      absl::BytesToHexString(kv::EncodeDirectoryChange(kv::SpreadOverHosts{})),
      "0121");
  const std::string bytes = kv::EncodeClusterMap(Begun("abc"));
  EXPECT_EQ(bytes[0], 11);
  EXPECT_EQ(bytes[bytes.size() - 9], 1);  // before the checksum
}

}  // namespace
}  // namespace kv739::server::hosts_test
