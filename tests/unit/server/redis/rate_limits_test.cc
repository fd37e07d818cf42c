// What Redis commands cost their namespace, and how they wait for its limits.
#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

class RateLimitTest : public SessionFixture {
 protected:
  void Limit(kv::Usage per_second) {
    kv::ClusterMap map;
    map.namespaces = {
        {{.name = "a", .prefix = "a/", .max_per_second = per_second}}};
    backend_.dispatcher().accounts().Follow(map);
  }
  server::NamespaceAccount::Figures<uint64_t> Used() const {
    for (const auto& used : backend_.dispatcher().accounts().Used(0)) {
      if (used.name == "a") return used.total;
    }
    return {};
  }
  // Runs all that is due until then.
  void PassTime(absl::Duration time) {
    bool over = false;
    backend_.After(time, [&over] { over = true; });
    backend_.RunUntil([&over] { return over; });
  }
};

TEST_F(RateLimitTest, EachCommandCostsItsKeysArgumentsAndReply) {
  Limit({});
  backend_.Put("a/1", "12345");
  Do("GET a/1");
  EXPECT_EQ(Used().keys, 1u);
  EXPECT_EQ(Used().bytes, sizeof("a/1$5\r\n12345\r\n") - 1);
  Pipeline({"SET a/2 v", "MGET a/1 a/2 b", "PING", "GET b", "MULTI", "INCR a/n",
            "EXEC", "EVAL GET_a/1;GET_a/2;GET_a/3 2 a/1 a/2",
            "XREAD COUNT 1 STREAMS a/s a/t 0 0", "EVAL", "XREAD", "SCAN"});
  EXPECT_EQ(Used().keys, 1u + 1 + 3 + 1 + 2 + 2);
}

TEST_F(RateLimitTest, CommandsWaitLongerThanTheirTimeout) {
  Limit({.keys = 1});
  EXPECT_THAT(Pipeline(std::vector<std::string>(6, "GET a/1")),
              ::testing::Each("$-1"));
  EXPECT_GE(backend_.time, absl::Seconds(4));
  EXPECT_EQ(Used().limited, 5u);
}

TEST_F(RateLimitTest, ConnectionsTakeTurnsAndRenewalsDoNotWait) {
  Limit({.keys = 10});
  backend_.Put("a/lock", "mine");
  connection_->Send(std::vector<std::string>(1000, "INCR a/n"));
  PassTime(absl::Seconds(1));
  EXPECT_TRUE(connection_->session->is_limited());
  const auto other = server_.Connect();
  other->Send({"PEXPIRE a/lock 9000", "GET b", "GET a/lock"});
  PassTime(absl::Milliseconds(1));
  EXPECT_THAT(other->Take(), ::testing::ElementsAre(":1", "$-1"));
  PassTime(absl::Milliseconds(400));
  EXPECT_THAT(other->Take(), ::testing::ElementsAre("$4 mine"));
  EXPECT_LT(connection_->replies.size(), 30u);
  Limit({});
  backend_.RunUntilIdle();
  EXPECT_EQ(connection_->Take().back(), ":1000");
}

}  // namespace
}  // namespace kv739::redis
