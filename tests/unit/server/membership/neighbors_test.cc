#include "server/membership/neighbors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "server/membership/map_spreader.h"

namespace kv739::server {
namespace {

using ::testing::Contains;
using ::testing::IsEmpty;
using ::testing::Optional;
using ::testing::SizeIs;

class NeighborWires : public Transport {
 public:
  void Send(raft::NodeId, std::vector<GroupMessage>) override {}
  void SendToNode(raft::NodeId to, NodeMessage message) override {
    if (Connected(to)) sent.emplace_back(to, std::move(message.payload));
  }
  bool Connected(raft::NodeId peer) const override { return up.contains(peer); }
  std::string RemoteHost(raft::NodeId peer) const override {
    return absl::StrCat("host of ", peer.value());
  }
  void SetNeighbors(std::optional<std::vector<raft::NodeId>> peers) override {
    wanted = std::move(peers);
  }
  void SetMapEpoch(uint64_t) override {}

  std::set<raft::NodeId> up;
  std::optional<std::vector<raft::NodeId>> wanted;
  std::vector<std::pair<raft::NodeId, std::string>> sent;
};

kv::ClusterMap MapOfServers(int count) {
  std::string file;
  for (int i = 1; i <= count; ++i) absl::StrAppend(&file, "h", i, ":1\n");
  kv::ClusterMap map =
      kv::InitialClusterMap(*kv::ParseClusterFile(file, "test"));
  map.feature_level = kv::kFeatureLevel;
  map.generation = 77;
  return map;
}

// The first member of a group, connected to its neighbors. A tick is 1 ms.
struct Member {
  Member(const kv::ClusterMap& map, size_t group)
      : id(map.groups[group].members[0]),
        maps(std::make_shared<kv::ClusterMap>(map)),
        neighbors({id, 15, 1}, &maps, &wires) {
    neighbors.OnNewMap();
    for (const kv::NodeInfo& node : map.nodes) {
      if (node.id != id && neighbors.IsPermanent(node.id))
        wires.up.insert(node.id);
    }
  }
  void TellRoster(Member* to, uint64_t now) {
    neighbors.Tick(now);
    for (const auto& [peer, payload] : std::exchange(wires.sent, {})) {
      if (peer == to->id) to->neighbors.OnRoster(id, payload);
    }
  }

  raft::NodeId id;
  MapHolder maps;
  NeighborWires wires;
  Neighbors neighbors;
};

TEST(Neighbors, TheirNumberDoesNotGrowWithTheCluster) {
  for (const int servers : {20, 100, 1024}) {
    EXPECT_THAT(Member(MapOfServers(servers), 2).wires.wanted,
                Optional(SizeIs(9)));
    EXPECT_EQ(Member(MapOfServers(servers), 0).wires.wanted, std::nullopt);
  }
}

TEST(Neighbors, SmallClustersConnectAllServers) {
  EXPECT_EQ(Member(MapOfServers(15), 2).wires.wanted, std::nullopt);
}

TEST(Neighbors, StayFewAfterAVouchedStartThatLacksAServer) {
  kv::ClusterMap map = MapOfServers(100);
  map.has_unseen_servers = true;
  Member member(map, 2);
  Member reporter(map, 0);
  reporter.TellRoster(&member, Neighbors::kNewClusterMs);
  member.neighbors.Tick(Neighbors::kNewClusterMs);
  EXPECT_THAT(member.wires.wanted, Optional(SizeIs(9)));
  EXPECT_TRUE(member.neighbors.IsThere(map.groups[7].members[0]));
}

TEST(Neighbors, AllServersConnectWhileOneMayNeverHaveRun) {
  for (const bool unseen : {false, true}) {
    const auto map = std::make_shared<kv::ClusterMap>(MapOfServers(100));
    map->has_unseen_servers = unseen;
    const MapHolder maps(map);
    NeighborWires wires;
    Neighbors({.self = map->groups[2].members[0],
               .full_mesh_servers = 15,
               .vouched = false},
              &maps, &wires)
        .OnNewMap();
    EXPECT_EQ(wires.wanted.has_value(), !unseen);
  }
}

TEST(Neighbors, IncludeTheOtherGroupOfAMove) {
  kv::ClusterMap map = MapOfServers(100);
  kv::SlotMove& move = map.moves.emplace_back();
  move.from = map.groups[2].id;
  move.to = map.groups[7].id;
  EXPECT_THAT(Member(map, 2).wires.wanted, Optional(SizeIs(14)));
  EXPECT_THAT(Member(map, 7).wires.wanted, Optional(SizeIs(14)));
  EXPECT_THAT(Member(map, 3).wires.wanted, Optional(SizeIs(9)));
}

TEST(Neighbors, IncludeSparesWhileAMemberIsMissing) {
  const kv::ClusterMap map = MapOfServers(101);
  Member member(map, 2);
  member.neighbors.Tick(1);
  EXPECT_THAT(member.wires.wanted, Optional(SizeIs(9)));
  member.wires.up.erase(map.groups[2].members[1]);
  member.neighbors.Tick(2);
  EXPECT_THAT(member.wires.wanted, Optional(SizeIs(9)));
  member.neighbors.Tick(1 + Neighbors::kSparesAfterMs);
  EXPECT_THAT(member.wires.wanted, Optional(Contains(map.Spares().at(0))));
}

TEST(Neighbors, AMessageWaitsForItsConnectionWhichClosesWhenIdle) {
  const kv::ClusterMap map = MapOfServers(100);
  const raft::NodeId far = map.groups[7].members[0];
  Member member(map, 2);
  member.neighbors.Send(far, {NodeMessage::Kind::kTransaction, "prepare"});
  EXPECT_THAT(member.wires.wanted, Optional(Contains(far)));
  member.wires.up.insert(far);
  member.neighbors.OnConnected(far);
  EXPECT_THAT(member.wires.sent, Contains(std::pair(far, "prepare")));
  member.neighbors.Tick(Neighbors::kLingerMs);
  EXPECT_THAT(member.wires.wanted, Optional(SizeIs(10)));
  member.neighbors.Tick(Neighbors::kLingerMs + 1);
  EXPECT_THAT(member.wires.wanted, Optional(SizeIs(9)));
}

TEST(Neighbors, WaitingMessagesAreBoundedInTimeAndBytes) {
  const kv::ClusterMap map = MapOfServers(100);
  Member member(map, 2);
  const auto connect = [&](raft::NodeId peer) {
    member.wires.up.insert(peer);
    member.neighbors.OnConnected(peer);
  };
  const NodeMessage large{NodeMessage::Kind::kTransaction,
                          std::string(Neighbors::kMaxHeldBytes / 2, 'x')};
  const raft::NodeId late = map.groups[7].members[0];
  member.neighbors.Send(late, large);
  member.neighbors.Tick(Neighbors::kHoldMs + 1);
  connect(late);
  EXPECT_THAT(member.wires.sent, IsEmpty());
  const raft::NodeId flooded = map.groups[8].members[0];
  for (int i = 0; i < 3; ++i) member.neighbors.Send(flooded, large);
  connect(flooded);
  EXPECT_EQ(member.wires.sent.size(), 2u);
}

TEST(Neighbors, Group0TellsWhichOtherServersAreThere) {
  const kv::ClusterMap map = MapOfServers(100);
  const raft::NodeId far = map.groups[7].members[0];
  Member directory(map, 0);
  Member member(map, 2);
  EXPECT_FALSE(member.neighbors.IsThere(far));
  directory.TellRoster(&member, 1);
  EXPECT_TRUE(member.neighbors.IsThere(far));
  EXPECT_EQ(member.neighbors.Hosts().size(), 99u);
  EXPECT_EQ(member.neighbors.Hosts()[far], directory.wires.RemoteHost(far));

  directory.neighbors.Tick(2);
  EXPECT_THAT(directory.wires.sent, IsEmpty()) << "nothing has changed";
  directory.wires.up.erase(far);
  directory.TellRoster(&member, 3);
  EXPECT_FALSE(member.neighbors.IsThere(far));

  directory.wires.up.insert(far);
  directory.neighbors.Tick(4);
  directory.wires.sent.clear();  // lost
  directory.TellRoster(&member, 1 + Neighbors::kWholeRosterMs);
  EXPECT_TRUE(member.neighbors.IsThere(far));

  const raft::NodeId partner = map.groups[2].members[1];
  member.wires.up.erase(partner);
  EXPECT_FALSE(member.neighbors.IsThere(partner)) << "its own view counts";
  member.wires.up.erase(directory.id);
  EXPECT_FALSE(member.neighbors.IsThere(far)) << "the roster may be outdated";
}

TEST(MapSpreaderTest, ALargeClusterTakesTurnsUnlessAGroupHasChanged) {
  kv::ClusterMap map = MapOfServers(100);
  MapHolder maps(std::make_shared<kv::ClusterMap>(map));
  NeighborWires wires;
  MapSpreader spreader(raft::NodeId(1), &maps, &wires, 15);
  for (const kv::NodeInfo& node : map.nodes) {
    wires.up.insert(node.id);
    spreader.OnPeerEpoch(node.id, map.epoch);
  }
  const auto receivers = [&wires] {
    std::multiset<raft::NodeId> ids;
    for (const auto& message : std::exchange(wires.sent, {}))
      ids.insert(message.first);
    return ids;
  };
  ++map.epoch;
  map.groups[7].settled = raft::Index(9);
  maps.Offer(std::make_shared<kv::ClusterMap>(map));
  spreader.Spread();
  EXPECT_THAT(receivers(), ::testing::ElementsAreArray(map.groups[7].members));
  for (int tick = 0; tick < 59; ++tick) spreader.Tick();
  EXPECT_THAT(receivers(), ::testing::ElementsAreArray(wires.up));
}

}  // namespace
}  // namespace kv739::server
