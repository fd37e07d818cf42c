// Servers die and lose their disks during the first start of a large cluster.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "kv/base/types.h"
#include "server/log/logging.h"
#include "tests/simulation/large/large_cluster.h"

namespace kv739::world {
namespace {

class LargeStartTest : public ::testing::Test {
 protected:
  LargeStartTest() {
    server::LogOptions log;
    log.level = "error";
    EXPECT_TRUE(server::StartLogging(log).ok());
  }

  void Begin(int servers, uint32_t group_size = kv::kDefaultGroupSize) {
    servers_ = servers;
    cluster_ = std::make_unique<LargeCluster>(servers, group_size);
  }
  bool Await(uint64_t seconds, const std::function<bool()>& done) {
    return cluster_->RunUntil(seconds, [&] {
      most_connections_ =
          std::max(most_connections_, cluster_->CountConnections());
      return done();
    });
  }
  void Pass(uint64_t seconds) {
    Await(seconds, [] { return false; });
  }
  bool AwaitServing(int servers) {
    return Await(30, [&] { return cluster_->CountServing() == servers; });
  }
  bool AwaitAllHaveRun() {
    return Await(30, [&] {
      return cluster_->newest_map()->AllServersHaveRun() &&
             cluster_->AllHaveNewestMap();
    });
  }
  // A server has about nine neighbors, and one late server may connect to all.
  void ExpectFewConnections() const {
    EXPECT_LE(most_connections_, 9u * servers_);
  }
  // Groups 0 and 1 get new disks. No other server was a neighbor of group 1.
  void ExpectLostDisksAreRecognized() {
    const auto map = cluster_->newest_map();
    std::vector<int> lost;
    for (int n = 0; n < servers_; ++n) {
      const raft::NodeId id = map->nodes[n].id;
      if (map->groups[0].Concerns(id) || map->groups[1].Concerns(id)) {
        lost.push_back(n);
      }
    }
    for (const int n : lost) cluster_->Kill(n);
    for (const int n : lost) cluster_->Restart(n, /*new_disk=*/true);
    Await(30, [&] {
      return std::ranges::all_of(lost, [&](int n) {
        return cluster_->HasNewId(n) || cluster_->Serves(n);
      });
    });
    for (const int n : lost) EXPECT_TRUE(cluster_->HasNewId(n)) << n;
  }

  int servers_ = 0;
  std::unique_ptr<LargeCluster> cluster_;
  size_t most_connections_ = 0;
};

TEST_F(LargeStartTest, AServerDiesAfterItWasVouchedFor) {
  Begin(100);
  ASSERT_TRUE(Await(10, [&] { return cluster_->Serves(0); }));
  cluster_->Kill(50);
  ASSERT_TRUE(AwaitServing(99));
  Pass(70);
  EXPECT_TRUE(cluster_->WriteEverywhere());
  ExpectFewConnections();
  cluster_->Restart(50, /*new_disk=*/true);
  EXPECT_TRUE(AwaitAllHaveRun());
  EXPECT_TRUE(cluster_->HasNewId(50));
}

TEST_F(LargeStartTest, AServerDiesBetweenTheRoundsOfTheVoucher) {
  Begin(100);
  cluster_->AfterReplies(50, 2, [&] { cluster_->Kill(50); });
  Pass(60);
  EXPECT_EQ(cluster_->CountServing(), 0);
  cluster_->Restart(50, /*new_disk=*/false);
  EXPECT_TRUE(AwaitAllHaveRun());
  EXPECT_FALSE(cluster_->HasNewId(50));
  EXPECT_LT(cluster_->inquiries(), 50u * 100);
  ExpectFewConnections();
}

TEST_F(LargeStartTest, TheVoucherDiesBeforeItHasVouched) {
  Begin(100);
  cluster_->Kill(0);
  Pass(70);
  cluster_->Restart(0, /*new_disk=*/false);
  EXPECT_TRUE(AwaitAllHaveRun());
  EXPECT_LT(cluster_->inquiries(), 80u * 100);
  ExpectFewConnections();
}

TEST_F(LargeStartTest, TheVoucherDiesWhenFewServersHaveBegun) {
  Begin(100);
  ASSERT_TRUE(Await(10, [&] { return cluster_->CountServing() >= 10; }));
  cluster_->Kill(0);
  ASSERT_LT(cluster_->CountServing(), 50);
  EXPECT_TRUE(AwaitServing(99));
  EXPECT_LT(cluster_->inquiries(), 30u * 100);
  ExpectFewConnections();
}

TEST_F(LargeStartTest, ASpareIsMissing) {
  Begin(101);
  cluster_->Kill(100);
  EXPECT_TRUE(AwaitServing(100));
  EXPECT_LT(cluster_->inquiries(), 20u * 100);
  cluster_->Restart(100, /*new_disk=*/false);
  EXPECT_TRUE(AwaitAllHaveRun());
  ExpectFewConnections();
}

TEST_F(LargeStartTest, VouchedIncarnationsRevealLostDisks) {
  Begin(20);
  ASSERT_TRUE(Await(10, [&] { return cluster_->Serves(0); }));
  cluster_->Kill(19);
  ASSERT_TRUE(AwaitServing(19));
  ASSERT_TRUE(Await(10, [&] { return cluster_->WriteEverywhere(); }));
  ASSERT_TRUE(cluster_->newest_map()->has_unseen_servers);
  cluster_->Restart(19, /*new_disk=*/false);
  ExpectLostDisksAreRecognized();
}

TEST_F(LargeStartTest, LostDisksOfGroupsOfThreeAreRecognized) {
  Begin(21, /*group_size=*/3);
  ASSERT_TRUE(Await(10, [&] { return cluster_->Serves(0); }));
  cluster_->Kill(20);
  ASSERT_TRUE(AwaitServing(20));
  ASSERT_TRUE(Await(10, [&] { return cluster_->WriteEverywhere(); }));
  cluster_->Restart(20, /*new_disk=*/false);
  ExpectLostDisksAreRecognized();
  EXPECT_FALSE(cluster_->HasNewId(20));
}

TEST_F(LargeStartTest, TheMapRevealsLostDisks) {
  Begin(20);
  ASSERT_TRUE(AwaitAllHaveRun());
  ExpectLostDisksAreRecognized();
}

// Server 1 has told the voucher that it is new. While the voucher is cut off,
// it begins a cluster with server 2, which then loses its disk.
TEST_F(LargeStartTest, AnOldReplyDoesNotVouchForALostDisk) {
  Begin(40);
  cluster_->Kill(2);
  Pass(2);
  cluster_->IsolateServer(0, true);
  cluster_->Kill(1);
  for (const int n : {1, 2}) {
    cluster_->Restart(n, /*new_disk=*/false, /*new_cluster=*/true);
  }
  ASSERT_TRUE(AwaitServing(2));
  for (const int n : {1, 2}) cluster_->Kill(n);
  cluster_->Restart(2, /*new_disk=*/true);
  cluster_->IsolateServer(0, false);
  Pass(30);
  EXPECT_EQ(cluster_->CountServing(), 0) << "server 1 may have the data";
}

}  // namespace
}  // namespace kv739::world
