#include "server/redis/failover/failover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/host/host.h"
#include "server/redis/failover/announced_hosts.h"

namespace kv739::redis {
namespace {

using server::Ability;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// Server n has the name hn and the address 10.0.0.n. They are ordered by id.
class RedisFailover : public testing::Test {
 protected:
  struct Node : server::Transport {
    Node(RedisFailover* owner, int position)
        : test(owner),
          n(position),
          neighbors({owner->ids_[n], 15}, &*owner->maps_, this),
          monitor(&*owner->maps_, &neighbors, [this] { return ability; }),
          failover({owner->ids_[n],
                    &*owner->maps_,
                    &neighbors,
                    this,
                    &monitor,
                    [this] { return std::exchange(notices, {}); },
                    {"", 6379},
                    {"mymaster"},
                    [this](const std::string& known) {
                      return std::vector{known, absl::StrCat("fd00::", n)};
                    }}) {
      neighbors.OnNewMap();
    }
    void Send(raft::NodeId, std::vector<server::GroupMessage>) override {}
    void SendToNode(raft::NodeId to, server::NodeMessage message) override {
      test->nodes_[test->PositionOf(to)].notices[test->ids_[n]] = std::string(
          absl::StripPrefix(message.payload, server::kNoticePrefix));
    }
    bool Connected(raft::NodeId peer) const override {
      const int other = test->PositionOf(peer);
      return other != n && test->nodes_[other].side == side &&
             test->broken_ != std::set{n, other};
    }
    std::string RemoteHost(raft::NodeId peer) const override {
      return absl::StrCat(test->subnet_, test->PositionOf(peer));
    }
    void SetMapEpoch(uint64_t) override {}

    RedisFailover* test;
    int n;
    int side = 0;      // of a partition
    bool runs = true;  // its sentinel
    Ability ability = Ability::kReady;
    std::map<raft::NodeId, std::string> notices;
    std::vector<std::string> announced;
    server::Neighbors neighbors;
    server::ServingMonitor monitor;
    int times_sent_away = 0;
    Failover failover;
  };

  // Servers from `members` on are spares.
  void Start(int count, int members, const std::set<int>& silent = {}) {
    kv::ClusterMap map;
    map.feature_level = kv::kOldestLevel;
    map.groups.emplace_back();
    for (int n = 0; n < count; ++n) {
      ids_.emplace_back(n + 1);
      map.nodes.push_back({ids_.back(), {absl::StrCat("h", n), 1}});
      if (!host_.empty()) map.nodes.back().address.host = host_;
      if (n < members) map.groups[0].members.push_back(ids_.back());
    }
    maps_.emplace(std::make_shared<kv::ClusterMap>(map));
    for (int n = 0; n < count; ++n)
      nodes_.emplace_back(this, n).runs = !silent.contains(n);
    Tick(3);
  }
  void Tick(int ticks) {
    for (; ticks > 0; --ticks) {
      for (Node& node : nodes_) {
        if (!node.runs) continue;
        if (node.monitor.Tick()) ++node.times_sent_away;
        for (const raft::NodeId lost : node.failover.Tick(false)) {
          node.announced.push_back(
              node.failover.AddressOf(lost, "").host + " " +
              node.failover.Master(kSharedMaster, "")->host);
        }
      }
    }
  }
  // For each sentinel, the last digit of the host that it names, or "-".
  std::string Masters(absl::string_view name) {
    std::string all;
    for (Node& node : nodes_) {
      if (!node.runs) continue;
      const auto master = node.failover.Master(name, absl::StrCat(node.n));
      all += master ? master->host.back() : '-';
    }
    return all;
  }
  std::string Dropping() const {
    std::string all;
    for (const Node& node : nodes_)
      if (node.failover.MustDropClients()) absl::StrAppend(&all, node.n);
    return all;
  }
  static int PositionOf(raft::NodeId id) {
    return static_cast<int>(id.value()) - 1;
  }

  static constexpr int kLong = 3 * Failover::kPatienceTicks;
  std::set<int> broken_;  // the ends of a link
  std::string host_;      // of all servers, if it is not empty
  std::string subnet_ = "10.0.0.";
  std::vector<raft::NodeId> ids_;
  std::optional<server::MapHolder> maps_;
  std::deque<Node> nodes_;
};

TEST_F(RedisFailover, NamesItselfOrTheSharedServerByItsIpAddress) {
  Start(3, 3);
  nodes_[1].notices[ids_[0]] = "malformed";
  EXPECT_EQ(Masters("any"), "012");
  for (Node& node : nodes_) {
    EXPECT_EQ(node.failover.Master(kSharedMaster, "127.0.0.1")->ToString(),
              "10.0.0.0:6379");
  }
  EXPECT_THAT(nodes_[1].failover.OtherSentinels(""),
              ElementsAre(kv::Address{"10.0.0.0", 26379},
                          kv::Address{"10.0.0.2", 26379}));
}

TEST_F(RedisFailover, AServerThatIsNotReadyGetsNoNewClientsButKeepsItsOwn) {
  Start(3, 3);
  nodes_[0].ability = Ability::kUnready;
  Tick(Failover::kPatienceTicks - 1);
  EXPECT_EQ(Masters("any"), "012") << "an election must move no client";
  EXPECT_EQ(Masters(kSharedMaster), "000");
  Tick(kLong);
  EXPECT_EQ(Masters("any"), "112");
  EXPECT_EQ(Masters(kSharedMaster), "111");
  for (Node& node : nodes_) node.ability = Ability::kUnready;
  Tick(kLong);
  EXPECT_EQ(Masters("any"), "012");
  EXPECT_EQ(Dropping(), "");
  for (const Node& node : nodes_) EXPECT_THAT(node.announced, IsEmpty());
}

TEST_F(RedisFailover, NamesTheCurrentAddressInTheClientsFamily) {
  Start(3, 3);
  Failover& sentinel = nodes_[1].failover;
  EXPECT_EQ(sentinel.Master(kSharedMaster, "fd00::1")->host, "fd00::0");
  EXPECT_EQ(sentinel.OtherSentinels("fd00::1").back().host, "fd00::2");
  subnet_ = "10.1.0.";
  Tick(3);
  EXPECT_EQ(sentinel.Master(kSharedMaster, "10.1.0.1")->host, "10.1.0.0");
}

TEST_F(RedisFailover, TheSharedMasterStaysWhenAnEarlierOneReturns) {
  Start(3, 3);
  nodes_[0].side = 1;
  Tick(kLong);
  nodes_[0].side = 0;
  Tick(kLong);
  EXPECT_EQ(Masters(kSharedMaster), "111");
}

TEST(AnnouncedHosts, AreThoseAtWhichTheRedisPortListens) {
  const std::vector<InterfaceAddress> interfaces = {{"lo", "127.0.0.1"},
                                                    {"docker0", "172.17.0.1"},
                                                    {"eth0", "10.0.0.1"},
                                                    {"eth0", "fd00::1"},
                                                    {"eth0", "fd00::2"}};
  const auto hosts = [&](const std::vector<std::string>& listening,
                         const std::string& known) {
    return AnnouncedHosts(listening, interfaces, known);
  };
  EXPECT_THAT(hosts({"0.0.0.0"}, "fd00::1"), ElementsAre("10.0.0.1"));
  EXPECT_THAT(hosts({"::"}, "fd00::2"), ElementsAre("10.0.0.1", "fd00::2"));
  EXPECT_THAT(hosts({"::1", "fd00::1"}, "fd00::2"), ElementsAre("fd00::1"));
  EXPECT_THAT(hosts({"0.0.0.0"}, "192.0.2.1"), ElementsAre("192.0.2.1"));
  EXPECT_THAT(hosts({"127.0.0.1"}, "10.0.0.1"), IsEmpty());
}

TEST_F(RedisFailover, OnlyTheMajorityAnnouncesAPartition) {
  Start(6, 5);
  // They still count as ready, as a spare always does.
  for (const int n : {0, 1, 5}) nodes_[n].side = 1;
  Tick(Failover::kPatienceTicks - 1);
  EXPECT_EQ(Masters("any"), "--234-");
  EXPECT_EQ(Masters(kSharedMaster), "--222-");
  EXPECT_EQ(Dropping(), "");
  Tick(kLong);
  EXPECT_EQ(Dropping(), "015");
  for (const int n : {0, 1, 5}) EXPECT_THAT(nodes_[n].announced, IsEmpty());
  EXPECT_THAT(nodes_[3].announced, testing::UnorderedElementsAre(
                                       "10.0.0.0 10.0.0.2", "10.0.0.1 10.0.0.2",
                                       "10.0.0.5 10.0.0.2"));
  for (Node& node : nodes_) node.side = 0;
  Tick(2);
  EXPECT_EQ(Masters("any"), "012345");
  EXPECT_EQ(Dropping(), "");
}

TEST_F(RedisFailover, ClientsAreSentAwayRepeatedlyWhileTheTroubleLasts) {
  Start(3, 3);
  Node& node = nodes_[0];
  node.side = 1;
  Tick(Failover::kPatienceTicks - 1);
  EXPECT_TRUE(node.monitor.IsInTrouble());
  node.side = 0;
  Tick(1);
  EXPECT_FALSE(node.monitor.IsInTrouble());
  node.side = 1;
  Tick(Failover::kPatienceTicks - 1);
  EXPECT_EQ(node.times_sent_away, 0);
  Tick(1);
  EXPECT_EQ(node.times_sent_away, 1);
  Tick(Failover::kPatienceTicks);
  EXPECT_EQ(node.times_sent_away, 2);
  EXPECT_EQ(nodes_[1].times_sent_away, 0);
}

TEST_F(RedisFailover, ASingleServerKeepsItsClients) {
  Start(1, 1);
  nodes_[0].ability = Ability::kUnable;
  Tick(kLong);
  EXPECT_EQ(nodes_[0].times_sent_away, 0);
}

TEST_F(RedisFailover, OneBrokenLinkLosesNoServer) {
  Start(4, 3);
  for (const int other : {1, 3}) {
    broken_ = {0, other};
    for (int tick = 0; tick < kLong; ++tick) {
      Tick(1);
      ASSERT_EQ(Masters(kSharedMaster), "0000");
    }
    EXPECT_EQ(nodes_[0].failover.OtherSentinels("").size(), 3u);
  }
  for (const Node& node : nodes_) EXPECT_THAT(node.announced, IsEmpty());
  nodes_[0].side = 1;
  Tick(kLong);
  EXPECT_EQ(Masters(kSharedMaster), "-111");
  EXPECT_THAT(nodes_[3].announced, ElementsAre("10.0.0.0 10.0.0.1"));
}

TEST_F(RedisFailover, SentinelsThatHaveNeverMetAgree) {
  broken_ = {0, 1};
  Start(3, 3);
  EXPECT_EQ(Masters(kSharedMaster), "000");
}

TEST_F(RedisFailover, AServerOnLocalhostIsNamedAsItsClientHasReachedIt) {
  host_ = "localhost";
  Start(1, 1);
  for (const char* name : {"any", kSharedMaster}) {
    EXPECT_EQ(nodes_[0].failover.Master(name, "10.0.0.9")->ToString(),
              "10.0.0.9:6379");
  }
}

TEST_F(RedisFailover, AGroupsOutageDropsNobodyWhileMostServersAreThere) {
  Start(9, 5);
  for (const int n : {0, 1, 2}) nodes_[n].side = n + 1;
  Tick(kLong);
  EXPECT_EQ(Dropping(), "012");
}

TEST_F(RedisFailover, AnnouncesServersThatStopHangOrCannotServe) {
  Start(5, 5);
  nodes_[0].ability = Ability::kStopping;
  Tick(1);
  EXPECT_THAT(nodes_[0].announced, ElementsAre("10.0.0.0 10.0.0.1"));
  nodes_[1].runs = false;
  Tick(kLong);
  nodes_[2].ability = Ability::kUnable;
  Tick(kLong);
  EXPECT_EQ(Masters("any"), "3334");
  EXPECT_EQ(Dropping(), "2");
  EXPECT_THAT(nodes_[4].announced,
              ElementsAre("10.0.0.0 10.0.0.1", "10.0.0.1 10.0.0.2",
                          "10.0.0.2 10.0.0.3"));
}

TEST_F(RedisFailover, AServerWithoutSentinelIsNeverNamedButItsLossIsAnnounced) {
  Start(3, 3, {0});
  EXPECT_EQ(Masters(kSharedMaster), "11");
  nodes_[0].side = 1;
  Tick(kLong);
  EXPECT_THAT(nodes_[2].announced, ElementsAre("h0 10.0.0.1"));
}

TEST(RedisAbility, DependsOnWhetherRequestsCanReachTheLeaders) {
  EXPECT_EQ(server::AbilityOf({}), Ability::kReady);
  server::ServerState state{.map = std::make_shared<kv::ClusterMap>()};
  const auto ability = [&state](const std::optional<server::HostStats>& host) {
    return server::AbilityOf(server::WhyNotReady(state, host));
  };
  EXPECT_EQ(ability(std::nullopt), Ability::kUnable);
  server::HostStats host;
  host.replicas.emplace_back();
  EXPECT_EQ(ability(host), Ability::kUnready);
  host.replicas[0].core.soft.leader = raft::NodeId(1);
  host.health.unreachable[raft::NodeId(1)] = "refused";
  EXPECT_EQ(ability(host), Ability::kUnable);
  state.stopping = true;
  EXPECT_EQ(ability(host), Ability::kStopping);
}

}  // namespace
}  // namespace kv739::redis
