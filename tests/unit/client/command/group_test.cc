// group and rebalance, against servers in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "kv/cluster/ring.h"
#include "tests/support/fake_kv_server.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using nlohmann::json;
using ::testing::HasSubstr;

class GroupTest : public ::testing::Test {
 protected:
  Ran Kv739(std::vector<std::string> words) {
    words.insert(words.begin(), {"-c", cluster_.config_file()});
    return RunCommand(words);
  }
  testing::FakeCluster cluster_{10};
};

TEST_F(GroupTest, ADryRunShowsWhatWouldMoveAndMovesNothing) {
  kv::ClusterMap map = cluster_.map();
  map.feature_level = 1;
  cluster_.SetMap(map);
  EXPECT_THAT(Kv739({"rebalance", "--dry-run"}).err,
              HasSubstr("the slots are balanced"));
  map.slots.assign(kv::kSlotCount, raft::GroupId(0));
  ++map.epoch;
  cluster_.SetMap(map);
  const Ran ran = Kv739({"rebalance", "--dry-run", "--json"});
  ASSERT_EQ(ran.exit, kOk) << ran.err;
  const json plan = json::parse(ran.out);
  EXPECT_NEAR(plan["slots"].get<int>(), 2048, 103);
  EXPECT_EQ(plan["moves"][0]["from"], 0);
  EXPECT_EQ(plan["moves"][0]["to"], 1);
  EXPECT_TRUE(cluster_.map().moves.empty());
}

TEST_F(GroupTest, AGroupWithoutALeaderIsNotShownAsServing) {
  for (int server = 5; server < 10; ++server) cluster_.Stop(server);
  const std::string text = Kv739({"rebalance", "status"}).out;
  EXPECT_THAT(text, HasSubstr("0  serving"));
  EXPECT_THAT(text, HasSubstr("1  no leader"));
  const json groups =
      json::parse(Kv739({"rebalance", "status", "--json"}).out)["groups"];
  EXPECT_EQ(groups[0]["leader"], cluster_.address(0));
  EXPECT_EQ(groups[1].at("leader"), nullptr);
}

}  // namespace
}  // namespace kv739::command
