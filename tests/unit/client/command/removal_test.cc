// What a removal says that it is waiting for.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/command/cluster/removal_wait.h"

namespace kv739::command {
namespace {

TEST(RemovalWaitTest, NamesTheObstacleAndTheWayOut) {
  using ::testing::HasSubstr;
  ClusterView view;
  const auto reason = [&] { return RemovalWaitsFor(view, {0, 1}); };
  EXPECT_EQ(reason(), "no server responds");
  view.epoch = 1;
  view.groups.resize(2);
  EXPECT_THAT(reason(), HasSubstr("group 0 has no leader"));
  view.groups[0].leader = "a:1";
  GroupView& draining = view.groups[1];
  draining.id = 1;
  draining.state = "draining";
  draining.slots = 7;
  EXPECT_THAT(reason(), HasSubstr("group 1 has no leader"));
  draining.leader = "b:1";
  for (const char* stopped : {"paused", "held"}) {
    view.balancing = stopped;
    EXPECT_THAT(reason(), HasSubstr("kv739 rebalance resume"));
  }
  view.balancing = "on";
  view.balancing_note = "7 slots to move";
  EXPECT_EQ(reason(), "group 1 still has 7 slots; 7 slots to move");
  draining.slots = 0;
  EXPECT_THAT(reason(), HasSubstr("membership.retire_after_s"));
  view.groups.pop_back();
  view.changes = {"c:1 is leaving"};
  EXPECT_EQ(reason(), "c:1 is leaving");
}

}  // namespace
}  // namespace kv739::command
