// First starts: who begins a cluster, and when it waits for others.
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/integration/probes.h"

namespace kv739::test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
namespace fs = std::filesystem;

class FirstStartsTest : public ClusterTest {
 protected:
  // What the server says instead of an answer; empty when it answers.
  std::string Excuse(int i) {
    return std::string(cluster().Status(i).status().message());
  }
  ::testing::AssertionResult Waits(int i) {
    if (Eventually([&] {
          return absl::StrContains(Excuse(i), "not started yet, waiting for");
        })) {
      return ::testing::AssertionSuccess();
    }
    return ::testing::AssertionFailure()
           << "server " << i << ": \"" << Excuse(i) << "\"\n"
           << cluster().LogTails();
  }
  // All are gone, and so is what they had.
  void BeginAgain() {
    cluster().KillHardAll();
    for (int i = 0; i < cluster().size(); ++i) {
      fs::remove_all(cluster().data_dir(i));
    }
  }
  // A read from the state that the server has, led or not.
  std::string StaleRead(int i, const std::string& key) {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::GetRequest request;
    request.set_key(key);
    request.set_consistency(v1::STALE);
    v1::GetResponse response;
    const grpc::Status status =
        cluster().KeyValueStub(i)->Get(&context, request, &response);
    return status.ok() ? response.value() : status.error_message();
  }
};

TEST_F(FirstStartsTest, ServersWithNewDisksWaitForThoseThatHaveTheData) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  auto client = OpenClient();
  ASSERT_TRUE(client->Put("precious", "1").ok());
  // A server without a leader knows of the commits up to the last entry's.
  ASSERT_TRUE(client->Put("last", "1").ok());
  ASSERT_TRUE(cluster().WaitForEqualReplicas(0).ok());
  cluster().KillHardAll();
  const auto aside = [&](int i) { return cluster().data_dir(i) + ".aside"; };
  for (int i : {2, 3, 4}) fs::rename(cluster().data_dir(i), aside(i));
  for (int i : {2, 3, 4}) ASSERT_TRUE(cluster().Restart(i).ok());
  for (int i : {2, 3, 4}) {
    ASSERT_TRUE(Waits(i));
    EXPECT_TRUE(Eventually([&] {
      return absl::StrContains(
          Excuse(i),
          absl::StrCat("waiting for ", cluster().address(0), " and ",
                       cluster().address(1), ", which are not responding"));
    })) << Excuse(i);
    ExpectAliveAndNotReady(cluster(), i, "waiting for");
  }
  for (int i : {0, 1}) ASSERT_TRUE(cluster().Restart(i).ok());
  for (int i : {2, 3, 4}) {
    EXPECT_TRUE(Eventually([&] {
      return absl::StrContains(ReadFile(cluster().log_path(i)),
                               "joining as a new server");
    })) << cluster().LogTails();
    ExpectAliveAndNotReady(cluster(), i, "waiting to join");
  }
  // Nobody says that it is not there, and nobody takes another one.
  EXPECT_LT(client->Get("precious", 1'000).code, 0);
  EXPECT_LT(client->Put("precious", "2", 1'000).code, 0);
  EXPECT_EQ(StaleRead(0, "precious"), "1");
  EXPECT_EQ(StaleRead(1, "precious"), "1");
  // One of the disks is found.
  cluster().KillHard(2);
  fs::remove_all(cluster().data_dir(2));
  fs::rename(aside(2), cluster().data_dir(2));
  ASSERT_TRUE(cluster().Restart(2).ok());
  const Answer found = client->Get("precious", 60'000);
  EXPECT_EQ(found.seen, "1") << found;
}

TEST_F(FirstStartsTest, TheOrderOfTheLinesIsNoPartOfTheCluster) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  BeginAgain();
  const std::string file = ReadFile(cluster().config());
  std::vector<std::string> lines =
      absl::StrSplit(file, '\n', absl::SkipEmpty());
  ASSERT_EQ(lines.size(), 5u);
  // Each has its own order, and nobody sees the others at first.
  for (int i = 0; i < cluster().size(); ++i) {
    std::rotate(lines.begin(), lines.begin() + 2, lines.end());
    WriteFile(cluster().config(), absl::StrJoin(lines, "\n") + "\n");
    ASSERT_TRUE(cluster().Restart(i).ok());
    if (i + 1 < cluster().size()) {
      ASSERT_TRUE(Waits(i));
    }
  }
  ASSERT_TRUE(cluster().WaitForLeaders().ok()) << cluster().LogTails();
  EXPECT_TRUE(OpenClient()->Put("a", "1").ok());
  // And all with one file.
  cluster().KillHardAll();
  WriteFile(cluster().config(), file);
  for (int i = 0; i < cluster().size(); ++i) {
    ASSERT_TRUE(cluster().Restart(i).ok());
  }
  ASSERT_TRUE(cluster().WaitForLeaders().ok()) << cluster().LogTails();
  EXPECT_EQ(OpenClient()->Get("a").seen, "1");
  EXPECT_TRUE(cluster().WaitForEqualReplicas(0).ok());
}

TEST_F(FirstStartsTest, AnOperatorBeginsWithoutThoseThatAreGone) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  BeginAgain();
  for (int i : {0, 1, 2}) {
    ASSERT_TRUE(cluster().LaunchWith(i, {"--new-cluster"}).ok());
  }
  ASSERT_GE(cluster().WaitForLeader(0), 0) << cluster().LogTails();
  // Who comes later finds them, and the last one need not be there.
  ASSERT_TRUE(cluster().Restart(3).ok());
  EXPECT_TRUE(Eventually([&] { return cluster().Replica(3, 0).has_value(); }))
      << cluster().LogTails();
  EXPECT_TRUE(OpenClient()->Put("a", "1").ok());
}

// All were emptied and began anew, but one.
TEST_F(FirstStartsTest, ADirectoryOfAnotherLifeIsNamedAsThat) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  cluster().KillHardAll();
  const std::string old = cluster().data_dir(4) + ".old";
  fs::rename(cluster().data_dir(4), old);
  BeginAgain();
  for (int i = 0; i < cluster().size(); ++i) {
    ASSERT_TRUE(cluster().Restart(i).ok());
  }
  ASSERT_TRUE(cluster().WaitForLeaders().ok()) << cluster().LogTails();
  ASSERT_TRUE(cluster().WaitForEqualReplicas(0).ok()) << cluster().LogTails();
  cluster().KillHard(4);
  fs::remove_all(cluster().data_dir(4));
  fs::rename(old, cluster().data_dir(4));
  ASSERT_TRUE(cluster().Restart(4).ok());
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(ReadFile(cluster().log_path(4)),
                             "is from an earlier cluster");
  })) << cluster().LogTails();
}

TEST_F(FirstStartsTest, ALargeClusterStartsWithHashTags) {
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.servers = 16, .failed = ProgramFailed}));
  EXPECT_TRUE(OpenClient()->Put("k", "1").ok());
  EXPECT_EQ(cluster().NewestMap()->nodes_size(), 16);
}

// The survivors were never connected to the servers of group 1.
TEST_F(FirstStartsTest, AGroupThatLostItsDisksWithGroupZeroDoesNotStartEmpty) {
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.servers = 16, .failed = ProgramFailed}));
  ASSERT_TRUE(Eventually([&] {
    const auto map = cluster().NewestMap();
    const auto status = cluster().Status(10);
    return map.ok() && map->feature_level() > 0 && status.ok() &&
           status->map_epoch() >= map->epoch();
  }));
  for (int i = 0; i < 10; ++i) cluster().KillHard(i);
  for (int i = 0; i < 10; ++i) {
    fs::remove_all(cluster().data_dir(i));
    ASSERT_TRUE(cluster().Restart(i).ok());
  }
  // It finds the cluster first, because the next line of the file is running.
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(ReadFile(cluster().log_path(9)),
                             "may have run before");
  })) << cluster().LogTails();
  for (int i = 0; i < 10; ++i) EXPECT_FALSE(cluster().Status(i).ok()) << i;
}

// Three servers that grow to five while the third is down.
class GrownClusterTest : public ClusterTest {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(
        StartClusterWith({.servers = 3, .extra = 2, .failed = ProgramFailed}));
    ASSERT_TRUE(cluster().WaitForEqualReplicas(0).ok());
    cluster().KillHard(2);
    for (int i : {3, 4}) ASSERT_TRUE(cluster().StartNew(i).ok());
    ASSERT_TRUE(Eventually([&] {
      return HasFiveVoters(3) && HasFiveVoters(4);
    })) << cluster().LogTails();
    ASSERT_TRUE(OpenClient()->Put("k", "1").ok());
    for (int i : {0, 1}) cluster().KillHard(i);
  }
  bool HasFiveVoters(int i) {
    const auto replica = cluster().Replica(i, 0);
    return replica && replica->voters_size() == 5 &&
           replica->outgoing().empty();
  }
};

TEST_F(GrownClusterTest, AServerThatMissedTheGrowthCompletesTheMajority) {
  ASSERT_TRUE(cluster().Restart(2).ok());
  ASSERT_TRUE(Eventually([&] { return HasFiveVoters(2); }))
      << cluster().LogTails();
  EXPECT_EQ(OpenClient()->Get("k").seen, "1");
}

TEST_F(GrownClusterTest, ANewClusterReportsTheServersOfTheOldOne) {
  for (int i : {0, 1, 2}) {
    fs::remove_all(cluster().data_dir(i));
    ASSERT_TRUE(cluster().Restart(i).ok());
  }
  for (int i : {0, 1, 2}) {
    EXPECT_TRUE(Eventually([&] {
      return absl::StrContains(ReadFile(cluster().log_path(i)),
                               "belongs to another cluster");
    })) << cluster().LogTails();
  }
  // The old servers have never met the third, so they would let it vote.
  EXPECT_TRUE(OpenClient()->Put("k", "2").ok());
  const auto status = cluster().Status(2);
  ASSERT_TRUE(status.ok());
  EXPECT_LT(status->map_epoch(), cluster().Status(3)->map_epoch());
}

TEST_F(FirstStartsTest, AWaitingServerIsNotTakenForAnOldOne) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  auto client = OpenClient();
  ASSERT_TRUE(client->Put("k", "1").ok());
  BeginAgain();
  for (int i : {0, 1}) ASSERT_TRUE(cluster().Restart(i).ok());
  for (int i : {0, 1}) ASSERT_TRUE(Waits(i));
  EXPECT_NE(kv739_client_incr(client->handle(), "k", 1, 1, 3000, nullptr),
            KV739_E_REFUSED)
      << kv739_last_error();
}

}  // namespace
}  // namespace kv739::test
