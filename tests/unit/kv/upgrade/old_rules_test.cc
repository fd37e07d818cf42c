#include "kv/upgrade/old_rules.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_file.h"

namespace kv739::kv::old_rules_test {
namespace {

ClusterMap MapAt(uint32_t level) {
  ClusterMap map = InitialClusterMap(
      *ParseClusterFile("a:1\nb:1\nc:1\nd:1\ne:1\nf:1\ng:1\nh:1\n", "test"));
  map.feature_level = level;
  return map;
}

// These levels are those of the releases, whose logs must replay alike.
TEST(OldRules, EachChangeIsRejectedBelowItsLevel) {
  const std::pair<DirectoryChange, uint32_t> levels[] = {
      {RemoveNode{.drained = {raft::GroupId(1)}}, 1},
      {StartMove{}, 1},
      {FormGroup{}, 1},
      {AddSiblings{}, 1},
      {DrainGroup{}, 1},
      {SetBalancing{}, 1},
      {SetToken{}, 1},
      {RemoveNodes{}, 3},
      {ChangeRestore{}, 6},
      {ChangeRecovery{}, 6},
      {SetZone{}, 7},
      {SetLeaderZone{}, 7},
      {ExchangeNodes{}, 7},
      {SetAddress{}, 7},
      {AddNamespace{}, 8},
      {ChangeNamespace{}, 8},
      {RemoveNamespace{}, 8},
      {MarkNamespace{}, 8},
      {ChangeStandby{}, 14},
      {SpreadOverHosts{}, 14},
      {SetGroupSize{3}, 14},
      {SetAddress{.from = {"h", 1}}, 15},
      {SetMachine{}, 15},
      {SetKeptSpares{1}, 15}};
  for (const auto& [change, level] : levels) {
    const ClusterMap below = MapAt(level - 1);
    EXPECT_TRUE(
        absl::IsUnavailable(ApplyDirectoryChange(&below, change).status()))
        << change.index();
    EXPECT_FALSE(LacksLevelFor(MapAt(level), change)) << change.index();
  }
}

TEST(OldRules, NewGroupsAreMarkedUnusedFromLevelTen) {
  for (const uint32_t level : {9, 10}) {
    const ClusterMap map = MapAt(level);
    std::vector<raft::NodeId> spares = map.Spares();
    std::ranges::sort(spares);
    const auto after = ApplyDirectoryChange(
        &map, FormGroup{raft::GroupId(1), spares.front(), spares});
    ASSERT_TRUE(after.ok()) << after.status();
    EXPECT_EQ(after->groups.back().unused, level == 10);
  }
}

}  // namespace
}  // namespace kv739::kv::old_rules_test
