#include "server/membership/peer_levels.h"

#include <gtest/gtest.h>

#include <set>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

class Wires : public Transport {
 public:
  void Send(raft::NodeId, std::vector<GroupMessage>) override {}
  void SendToNode(raft::NodeId, NodeMessage) override {}
  bool Connected(raft::NodeId peer) const override {
    return up.contains(peer.value());
  }
  void SetMapEpoch(uint64_t) override {}
  std::set<uint64_t> up;
};

class PeerLevelsTest : public ::testing::Test {
 protected:
  void Connect(size_t server, uint32_t level) {
    wires_.up.insert(map_.nodes[server].id.value());
    levels_.Said(map_.nodes[server].id, level);
  }
  void Disconnect(size_t server) {
    wires_.up.erase(map_.nodes[server].id.value());
  }
  // The level after the change that is decided, if any.
  uint32_t Step() {
    std::optional<kv::DirectoryChange> change = levels_.Decide(map_);
    if (!change) return map_.feature_level;
    if (auto* raise = std::get_if<kv::RaiseLevel>(&*change)) {
      raise->generation = 77;
    }
    map_ = kv::ApplyDirectoryChange(&map_, *change).value();
    return map_.feature_level;
  }

  kv::ClusterMap map_ = kv::InitialClusterMap(
      *kv::ParseClusterFile("a:1\nb:1\nc:1\nd:1\n", "test"));
  Wires wires_;
  PeerLevels levels_{map_.nodes[0].id, &wires_};
};

TEST_F(PeerLevelsTest, TheLevelRisesWhenAllThatAreNeededKnowIt) {
  Connect(1, kv::kFeatureLevel);
  Connect(2, kv::kFeatureLevel + 1);
  Connect(3, 0);
  EXPECT_EQ(Step(), 0u) << "one has not said its level yet";
  Connect(3, kv::kOldestLevel);
  EXPECT_EQ(Step(), kv::kOldestLevel);
  EXPECT_TRUE(map_.AllServersHaveRun());

  // It may come back with what it had before.
  Disconnect(3);
  EXPECT_FALSE(levels_.Decide(map_));
  map_.nodes[3].state = kv::NodeState::kLeaving;
  EXPECT_FALSE(levels_.Decide(map_)) << "its groups need it still";
  map_.nodes[3].state = kv::NodeState::kLeft;
  EXPECT_EQ(Step(), kv::kFeatureLevel);
  EXPECT_FALSE(levels_.Decide(map_));
}

TEST_F(PeerLevelsTest, AClusterOpensWithoutItsAbsentServers) {
  Connect(1, kv::kFeatureLevel);
  Connect(2, kv::kOldestLevel);
  EXPECT_EQ(Step(), 0u) << "the previous release is connected";
  Disconnect(2);
  EXPECT_EQ(Step(), kv::kFeatureLevel);
  Connect(2, kv::kFeatureLevel);
  EXPECT_FALSE(levels_.Decide(map_));
  EXPECT_FALSE(map_.AllServersHaveRun());
  Connect(3, kv::kFeatureLevel);
  Step();
  EXPECT_TRUE(map_.AllServersHaveRun());
}

TEST_F(PeerLevelsTest, AClusterOfAnOlderReleaseOpensWithoutAbsentServers) {
  map_.feature_level = kv::kOldestLevel - 1;
  map_.generation = 5;
  EXPECT_FALSE(map_.opened());
  Connect(1, kv::kFeatureLevel);
  EXPECT_EQ(Step(), kv::kFeatureLevel);
  EXPECT_EQ(map_.generation, 5u);
  EXPECT_TRUE(map_.AllServersHaveRun());
  EXPECT_EQ(map_.redis_prefix, kv::RedisPrefix::kShort);
}

}  // namespace
}  // namespace kv739::server
