// What Redis commands cost their namespace, and how they wait for its limits.
#include <gmock/gmock.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/redis/commands/command_cost.h"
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
  // For 1,000 seconds.
  void RunIntoDebt() {
    backend_.Put("a/big", std::string(100'000, 'x'));
    Limit({.bytes = 100});
    Do("GET a/big");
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

TEST_F(RateLimitTest, RenewalsOfLocksWaitOnlyBriefly) {
  backend_.Put("a/lock", "mine");
  RunIntoDebt();
  for (const auto& [command, reply] :
       {std::pair("EVAL GET_a/lock;PEXPIRE_a/lock_3000 1 a/lock", ":1"),
        std::pair("SET a/lock mine XX PX 3000", "+OK"),
        std::pair("GETEX a/lock PX 3000", "$4 mine")}) {
    const uint64_t keys = Used().keys;
    connection_->Send({command});
    PassTime(Session::kBriefWait + absl::Milliseconds(50));
    EXPECT_THAT(connection_->Take(), ::testing::ElementsAre(reply)) << command;
    EXPECT_EQ(Used().keys, keys + 1) << command;
  }
}

TEST_F(RateLimitTest, ARenewalShortensTheWaitOfTheCommandsBeforeIt) {
  backend_.Put("a/lock", "mine");
  RunIntoDebt();
  connection_->Send({"GET a/1"});
  PassTime(absl::Seconds(1));
  EXPECT_THAT(connection_->Take(), ::testing::IsEmpty());
  connection_->Send({"PEXPIRE a/lock 3000", "GET a/2"});
  PassTime(absl::Seconds(1));
  EXPECT_THAT(connection_->Take(), ::testing::ElementsAre("$-1", ":1"));
}

TEST_F(RateLimitTest, OtherCommandsWaitInFull) {
  RunIntoDebt();
  const std::string large(Session::kSmallBytes, 'x');
  for (const std::vector<std::string>& pipeline :
       std::vector<std::vector<std::string>>{
           {"SET a/1 xx PX 3000"},
           {"EVAL PING 3 a/1 a/2 a/3"},
           {"EVAL_RO PING 1 a/1"},
           {"SET a/1 " + large + " XX"},
           {"SET a/1 " + large, "EXPIRE a/1 9"}}) {
    const auto other = server_.Connect();
    other->Send(pipeline);
    PassTime(absl::Seconds(1));
    EXPECT_THAT(other->Take(), ::testing::IsEmpty()) << pipeline[0];
  }
}

TEST_F(RateLimitTest, RenewalsLetOnlyFiveOtherCommandsPassEachSecond) {
  RunIntoDebt();
  for (int n = 0; n < 100; ++n) connection_->Send({"INCR a/n", "EXPIRE a/n 9"});
  PassTime(absl::Milliseconds(2100));
  EXPECT_EQ(connection_->replies.size(), 2u * 10);
}

TEST_F(RateLimitTest, TheEndOfTheInputDropsCommandsThatWait) {
  RunIntoDebt();
  connection_->Send({"INCR a/n", "EXPIRE a/n 9"});
  connection_->session->EndInput();
  EXPECT_TRUE(connection_->session->client().closing);
  EXPECT_TRUE(connection_->session->idle());
  Limit({});
  backend_.RunUntilIdle();
  EXPECT_FALSE(backend_.keys.contains("a/n"));
}

TEST(CommandCost, AWriteIsChargedWhereItsCallerMayWrite) {
  std::vector<Grant> grants = {{Role::kReader, "r/"}, {Role::kWriter, "w/"}};
  const auto payer = [&grants](const Arguments& arguments) {
    Identity identity;
    identity.sender.requester.caller = std::make_shared<const Principal>(
        Principal{.name = "app", .grants = grants});
    return CostOf(*FindCommand(arguments[0]), arguments, identity, {}).key;
  };
  EXPECT_EQ(payer({"get", "r/1"}), "r/1");
  EXPECT_EQ(payer({"set", "r/1", "v"}), "");
  EXPECT_EQ(payer({"copy", "r/1", "w/1"}), "w/1");
  EXPECT_EQ(payer({"eval", "script", "2", "r/1", "w/1"}), "w/1");
  EXPECT_EQ(payer({"eval_ro", "script", "2", "r/1", "w/1"}), "r/1");
  EXPECT_EQ(payer({"eval", "script", "0"}), "w/");
  EXPECT_EQ(payer({"eval", "script", "1", "forbidden"}), "w/");
  EXPECT_EQ(payer({"eval", "script", "1", "r/1"}), "w/");
  grants = {{Role::kWriter, "v/"}, {Role::kWriter, "w/"}};
  EXPECT_EQ(payer({"eval", "script", "0"}), "");
  grants = {{Role::kReader, "r/"}};
  EXPECT_EQ(payer({"eval", "script", "1", "r/1"}), "r/1");
}

}  // namespace
}  // namespace kv739::redis
