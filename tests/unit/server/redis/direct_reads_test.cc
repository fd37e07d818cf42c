// Batches that read the server's own replica, and what they share.
#include "server/redis/execution/direct_reads.h"

#include <gmock/gmock.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::StartsWith;

class DirectReadsTest : public ::testing::Test {
 protected:
  using Keys = std::map<std::string, FakeBackend::Stored>;

  DirectReadsTest() {
    std::string add = "ZADD z";
    for (int n = 0; n < 900; ++n) absl::StrAppend(&add, " ", n, " m", n);
    Do(add);
  }

  EngineOptions Options() {
    auto map = std::make_shared<kv::ClusterMap>(kv::InitialClusterMap(
        *kv::ParseClusterFile("a:1\nb:1\nc:1\n", "cluster")));
    map->feature_level = kv::kFeatureLevel;
    return {
        .map = [map] { return map; },
        .page_bytes = 256,
        .read_replica = std::bind_front(&DirectReadsTest::ReadReplica, this),
        .leads = [](raft::GroupId) { return true; }};
  }
  server::ReplicaValues ReadReplica(absl::Span<const server::ReplicaKey> keys,
                                    bool may_wait) {
    if (!has_replica_) return std::nullopt;
    std::vector<kv::Value> values;
    if (cold_ && !may_wait) return values;
    const Keys& all = outdated_ ? *outdated_ : backend_.keys;
    for (const auto& [key, only_version] : keys) {
      kv::Value& value = values.emplace_back();
      const auto found = all.find(std::string(key));
      value.found = found != all.end();
      if (!value.found) continue;
      const FakeBackend::Stored& stored = found->second;
      value.item() = {.value = only_version ? "" : stored.bytes,
                      .version = stored.version,
                      .expiry = stored.expiry,
                      .type = stored.type};
    }
    return values;
  }

  Replies Pipeline(const std::vector<std::string>& lines) {
    backend_.requests.clear();
    client_->Send(lines);
    backend_.RunUntilIdle();
    return client_->Take();
  }
  std::string Do(const std::string& line) { return Pipeline({line}).at(0); }

  // Each evaluation reads the wall clock once, and so does a reservation.
  size_t EvaluationsOfPops() {
    backend_.wall_clock_readings = 0;
    const Replies replies =
        Pipeline(std::vector<std::string>(300, "ZPOPMIN z"));
    EXPECT_THAT(replies, Each(StartsWith("*2 ")));
    EXPECT_EQ(replies.at(299), "*2 $4 m299 $3 299");
    return backend_.wall_clock_readings - 1;
  }

  bool has_replica_ = true;
  bool cold_ = false;
  std::optional<Keys> outdated_;
  FakeBackend backend_;
  TestServer server_{&backend_, Options()};
  std::unique_ptr<TestConnection> client_ = server_.Connect();
};

TEST_F(DirectReadsTest, ABatchOnCachedPagesIsEvaluatedOnce) {
  EXPECT_EQ(EvaluationsOfPops(), 1u);
  EXPECT_EQ(backend_.requests.size(), 2u);  // the root, and the commit
}

TEST_F(DirectReadsTest, ABatchOnEmptyCachesIsEvaluatedTwice) {
  cold_ = true;
  EXPECT_EQ(EvaluationsOfPops(), 2u);
  EXPECT_EQ(backend_.requests.size(), 2u);
}

TEST_F(DirectReadsTest, ABatchWithoutAReplicaIsEvaluatedFourTimes) {
  has_replica_ = false;
  EXPECT_EQ(EvaluationsOfPops(), 4u);
}

TEST_F(DirectReadsTest, PagesOfAnOutdatedReplicaAreNotUsed) {
  outdated_ = backend_.keys;
  Do("ZADD z 7.5 m7");
  EXPECT_EQ(Do("ZSCORE z m7"), "$3 7.5");
}

TEST_F(DirectReadsTest, ReadsOfOneKeyInOneTurnShareARequest) {
  backend_.requests.clear();
  std::vector<std::unique_ptr<TestConnection>> readers;
  for (const char* line : {"ZCOUNT z 0 1", "ZCOUNT z 0 x", "ZCOUNT z 0 799"}) {
    readers.emplace_back(server_.Connect())->Send({line});
  }
  backend_.RunUntilIdle();
  EXPECT_THAT(readers[0]->Take(), ElementsAre(":2"));
  EXPECT_THAT(readers[1]->Take(), ElementsAre(StartsWith("-ERR min or max")));
  EXPECT_THAT(readers[2]->Take(), ElementsAre(":800"));
  ASSERT_EQ(backend_.requests.size(), 1u);
  EXPECT_TRUE(backend_.requests[0].IsRead());
}

TEST_F(DirectReadsTest, ASmallReadDoesNotQueueBehindLargeOnes) {
  backend_.requests.clear();
  const auto large = server_.Connect();
  large->Send({"ZRANGE z 0 -1"});
  client_->Send({"ZCARD z"});
  backend_.RunUntilIdle();
  EXPECT_EQ(backend_.requests.size(), 2u);
}

TEST_F(DirectReadsTest, AReadMayFollowACommandThatIsAlreadyAnswered) {
  EXPECT_EQ(Pipeline({"MULTI", "UNWATCH", "ZCARD z", "EXEC"}).back(),
            "*2 +OK :900");
}

TEST_F(DirectReadsTest, ALargeReadThatWaitsForMemoryHoldsUpNoOther) {
  EngineOptions options = Options();
  options.read_memory = 64 << 10;
  TestServer small(&backend_, options);
  ReadBudget::Reservation taken;
  ASSERT_TRUE(small.services.budget->TryReserve(&taken, 1 << 20));
  const auto large = small.Connect();
  const auto other = small.Connect();
  large->Send({"ZRANGE z 0 -1 WITHSCORES"});
  other->Send({"ZRANGE z 0 0"});
  backend_.RunUntilIdle();
  EXPECT_THAT(large->Take(), ElementsAre());
  EXPECT_THAT(other->Take(), ElementsAre("*1 $2 m0"));
  small.services.budget->Release(&taken);
  backend_.RunUntilIdle();
  EXPECT_THAT(large->Take(), ElementsAre(StartsWith("*1800 ")));
}

TEST_F(DirectReadsTest, AScriptReadsAnUndeclaredKeyWithoutARequest) {
  Do("SET n 1");
  Do("EVAL INCR_n 1 k");
  EXPECT_EQ(Do("EVAL INCR_n 1 k"), ":3");
  EXPECT_EQ(backend_.requests.size(), 2u);
}

TEST_F(DirectReadsTest, TheCommitValidatesWhatAScriptHasRead) {
  Do("SET n 1");
  outdated_ = backend_.keys;
  Do("SET n 10");
  EXPECT_EQ(Do("EVAL GET_n 1 k"), "$2 10");
  EXPECT_EQ(Do("EVAL INCR_n 1 k"), ":11");
}

TEST_F(DirectReadsTest, AScriptThatFailsOnAnOutdatedKeyRunsAgain) {
  outdated_ = backend_.keys;
  Do("SET n 1");
  EXPECT_EQ(Do("EVAL EXISTS_n;require 1 k"), ":1");
  EXPECT_EQ(Do("EVAL EXISTS_none;require 1 k"), "-ERR stopped");
}

TEST_F(DirectReadsTest, AKeyThatExpiresKeepsItsTimeToLive) {
  Do("SET n 1 EX 100");
  EXPECT_EQ(Do("EVAL TTL_n 1 k"), ":100");
}

// A Lua process that a script has taken over can ask for any key.
TEST_F(DirectReadsTest, AForbiddenKeyDoesNotReachAScript) {
  Do("SET secret 739");
  Identity identity{{.known = absl::OkStatus()}};
  identity.sender.front_end = server::FrontEnd::kRedis;
  identity.sender.requester.caller = std::make_shared<const Principal>(
      Principal{.name = "app", .grants = {{Role::kWriter, "app"}}});
  EXPECT_FALSE(ReadKeyDirectly(Options(), identity, "secret").state);
  EXPECT_FALSE(
      ReadKeyDirectly(Options(), identity, kv::HeldRootOf("secret")).state);
  EXPECT_TRUE(ReadKeyDirectly(Options(), identity, "app1").state);
}

}  // namespace
}  // namespace kv739::redis
