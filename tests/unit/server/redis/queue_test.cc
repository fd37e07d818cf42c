// Collections with tiny pages among other writers, and blocking pops.
#include <gmock/gmock.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/script/script_messages.h"
#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

using ::testing::AnyOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class QueueTest : public ::testing::Test {
 protected:
  std::string Run(TestConnection& connection, const std::string& line) {
    connection.Send({line});
    EXPECT_TRUE(backend_.RunUntil([&] { return !connection.replies.empty(); }));
    return connection.Take().at(0);
  }
  std::string Other(const std::string& line) { return Run(*other_, line); }

  // Runs `line` on the other server just before the request with this number.
  void Interleave(size_t request, const std::string& line) {
    backend_.requests.clear();
    backend_.intercept = [=, this, done = false](const kv::Request&) mutable {
      if (backend_.requests.size() == request && !std::exchange(done, true)) {
        Other(line);
      }
      return std::optional<kv::Result>();
    };
  }

  FakeBackend backend_;
  TestServer first_{&backend_, {.page_bytes = 96, .server_id = 256}};
  TestServer second_{&backend_, {.page_bytes = 96, .server_id = 512}};
  std::unique_ptr<TestConnection> client_ = first_.Connect();
  std::unique_ptr<TestConnection> other_ = second_.Connect();
};

TEST_F(QueueTest, AReadSeesATreeOfOneInstant) {
  for (size_t request = 2; request < 5; ++request) {
    std::string push = "RPUSH q";
    for (int n = 0; n < 400; ++n) absl::StrAppend(&push, " ", n);
    backend_.intercept = nullptr;
    Other("DEL q");
    Other(push);
    Interleave(request, "LPOP q 200");
    EXPECT_THAT(Run(*client_, "LINDEX q 100"), AnyOf("$3 100", "$3 300"));
  }
}

class TrimTest : public QueueTest {
 protected:
  void FillSet() {
    std::string add = "ZADD z";
    for (int n = 0; n < 3000; ++n) absl::StrAppend(&add, " ", n, " ", n);
    Other("DEL z");
    Other(add);
  }
  void FillList() {
    std::string push = "RPUSH q";
    for (int n = 0; n <= 4500; ++n) absl::StrAppend(&push, " ", n);
    Other("DEL q");
    Other(push);
  }
};

TEST_F(TrimTest, IndexesMayHaveEitherSign) {
  for (const char* range :
       {"2200 2201", "2200 -2300", "-2301 2201", "-2301 -2300"}) {
    FillList();
    EXPECT_EQ(Other(absl::StrCat("LTRIM q ", range)), "+OK");
    EXPECT_EQ(Other("LRANGE q 0 -1"), "*2 $4 2200 $4 2201") << range;
  }
  for (const char* range : {"1 2998", "1 -2", "-2999 2998", "-2999 -2"}) {
    FillSet();
    EXPECT_EQ(Other(absl::StrCat("ZREMRANGEBYRANK z ", range)), ":2998");
    EXPECT_EQ(Other("ZRANGE z 0 -1"), "*2 $1 0 $4 2999") << range;
  }
}

TEST_F(TrimTest, ALargeRemovalIsOneCommit) {
  FillList();
  FillSet();
  int commits = 0;
  backend_.intercept = [&commits](const kv::Request& request) {
    commits += request.IsWrite() &&
               request.reserve() != kv::Extension::Reserve::kPiece;
    return std::optional<kv::Result>();
  };
  EXPECT_EQ(Other("LTRIM q 0 0"), "+OK");
  EXPECT_EQ(Other("ZREMRANGEBYRANK z 1 -1"), ":2999");
  EXPECT_EQ(commits, 2);
  backend_.intercept = nullptr;
}

// A read that reserves does not confirm the leadership.
TEST_F(QueueTest, AScriptThatWritesNothingIgnoresADeposedLeader) {
  Other("SET k new");
  bool deposed = true;
  backend_.intercept =
      [&](const kv::Request& read) -> std::optional<kv::Result> {
    if (read.reserve() != kv::Extension::Reserve::kWait ||
        !std::exchange(deposed, false)) {
      return std::nullopt;
    }
    kv::BranchOutcome stale;
    stale.results.push_back({{.value = "old", .version = 1}, true});
    return kv::ResultOfTransaction(kv::kThen, stale);
  };
  EXPECT_EQ(Run(*client_, "EVAL GET_k 1 k"), "$3 new");
  EXPECT_FALSE(deposed);
}

TEST_F(QueueTest, AForgedResultOfALuaProcessIsRejected) {
  const auto forge = [this](const kv::Step& step) {
    first_.pool.tamper = [step](ScriptMessageKind kind, std::string* payload) {
      if (kind != ScriptMessageKind::kDone) return;
      *payload = kv::EncodeFields(ScriptResult());
      kv::AppendTransaction({.branches = {std::vector{step}}}, payload);
    };
  };
  forge({kv::Action::kPut, "k", "written by a read-only script"});
  EXPECT_EQ(Run(*client_, "EVAL_RO GET_k 1 k"), "-ERR the process failed");
  forge(
      {kv::Action::kPut, kv::PageKey(kv::kMessagesOwner, kv::kPresenceId, 1)});
  EXPECT_EQ(Run(*client_, "EVAL GET_k 1 k"), "-ERR the process failed");
  EXPECT_EQ(Other("EXISTS k"), ":0");
  first_.pool.tamper = [](ScriptMessageKind kind, std::string* payload) {
    if (kind == ScriptMessageKind::kJobReply) *payload += "+another reply\r\n";
  };
  EXPECT_EQ(Run(*client_, "EVAL GET_k 1 k"), "-ERR the process failed");
}

TEST_F(QueueTest, BlockedClientsAreServedInOrderOfArrival) {
  const auto later = first_.Connect();
  for (TestConnection* blocked : {client_.get(), later.get()}) {
    blocked->Send({"BLPOP p q 0"});
    backend_.RunUntilIdle();
    EXPECT_THAT(blocked->Take(), IsEmpty());
  }
  Other("RPUSH q 1 2 3");
  backend_.RunUntilIdle();
  EXPECT_THAT(client_->Take(), ElementsAre("*2 $1 q $1 1"));
  EXPECT_THAT(later->Take(), ElementsAre("*2 $1 q $1 2"));
  EXPECT_EQ(Other("LPOP q 5"), "*1 $1 3");
  EXPECT_THAT(backend_.keys, IsEmpty());
}

TEST_F(QueueTest, AnElementReturnsIfItsReplyDoesNotArrive) {
  Other("RPUSH q 1 2");
  client_->acknowledges = false;
  EXPECT_EQ(Run(*client_, "BLPOP q 0"), "*2 $1 q $1 1");
  client_.reset();
  backend_.RunUntilIdle();
  EXPECT_EQ(Other("LRANGE q 0 -1"), "*2 $1 1 $1 2");
}

TEST_F(QueueTest, AnElementIsDeliveredAgainIfItsServerSaysNothing) {
  Other("RPUSH q 1");
  client_->acknowledges = false;
  EXPECT_EQ(Run(*client_, "BLPOP q 0"), "*2 $1 q $1 1");
  EXPECT_EQ(Other("BLPOP q 1"), "*-1");
  backend_.time += absl::Seconds(31);
  EXPECT_EQ(Other("BLPOP q 1"), "*2 $1 q $1 1");
}

TEST_F(QueueTest, AllOverdueElementsReturnTogetherInTheirOrder) {
  Other("RPUSH q 1 2 3 4");
  client_->acknowledges = false;
  for (int n = 0; n < 3; ++n) {
    Run(*client_, "BLPOP q 0");
    backend_.time += absl::Milliseconds(2);
  }
  backend_.time += absl::Seconds(31);
  EXPECT_EQ(Other("BLPOP q 1"), "*2 $1 q $1 1");
  EXPECT_EQ(Other("LRANGE q 0 -1"), "*3 $1 2 $1 3 $1 4");
}

TEST_F(QueueTest, AMemberReturnsWithItsScoreUnlessItWasAddedAgain) {
  Other("ZADD z 1 a 2 b 3 c");
  client_->acknowledges = false;
  Run(*client_, "BZMPOP 0 1 z MIN COUNT 2");
  Run(*client_, "BZPOPMAX z 0");
  Other("ZADD z 9 a");
  client_.reset();
  backend_.RunUntilIdle();
  EXPECT_EQ(Other("ZRANGE z 0 -1 WITHSCORES"),
            "*6 $1 b $1 2 $1 c $1 3 $1 a $1 9");
}

TEST_F(QueueTest, AServerEndsAConnectionBeforeItsHoldEnds) {
  Other("RPUSH q 1");
  client_->acknowledges = false;
  Run(*client_, "BLPOP q 0");
  ASSERT_TRUE(backend_.RunUntil([&] { return !client_->replies.empty(); }));
  EXPECT_THAT(client_->Take(), ElementsAre(HasSubstr("does not receive")));
  EXPECT_LT(backend_.time, absl::Milliseconds(kHeldMs));
}

TEST_F(QueueTest, APopTakesItsFirstKeyAlthoughAnotherClientWaitsForIt) {
  const auto waiter = first_.Connect();
  waiter->Send({"BLPOP high 0"});
  backend_.RunUntilIdle();
  client_->Send({"RPUSH low x", "RPUSH high a b c", "BLPOP high low 0"});
  backend_.RunUntilIdle();
  EXPECT_THAT(client_->Take(), ElementsAre(":1", ":3", HasSubstr("high")));
}

TEST_F(QueueTest, ABlockingCommandTriesOnceBeforeItTimesOut) {
  const auto waiter = first_.Connect();
  waiter->Send({"BLPOP a 0"});
  backend_.RunUntilIdle();
  EXPECT_EQ(Run(*client_, "BLMOVE a b RIGHT LEFT 0.001"), "*-1");
  backend_.time_per_reading = absl::Milliseconds(1);
  client_->Send({"RPUSH a 1 2 3", "BLMOVE a b RIGHT LEFT 0.001"});
  backend_.RunUntilIdle();
  EXPECT_THAT(client_->Take(), ElementsAre(":3", "$1 3"));
  EXPECT_THAT(waiter->Take(), ElementsAre("*2 $1 a $1 1"));
}

// The listener renews no reservation while it computes.
TEST_F(QueueTest, ALongCommandReservesItsKeysAgainForThePool) {
  Other("SADD s " + std::string(100'000, 'm'));
  std::string line = "SUNIONSTORE k";
  for (int n = 0; n < 200; ++n) line += " s";
  backend_.requests.clear();
  backend_.time_per_reading = absl::Milliseconds(20);
  EXPECT_EQ(Run(*client_, line), ":1");
  std::set<uint64_t> holders;
  for (const kv::Request& request : backend_.requests)
    holders.insert(request.extension->holder);
  EXPECT_EQ(holders.size(), 2u);
}

TEST_F(QueueTest, ARangeByMemberFollowsRisingScores) {
  Other("ZADD z 1 a 2 b 3 c 4 d");
  EXPECT_EQ(Other("ZRANGEBYLEX z [b [c"), "*2 $1 b $1 c");
  EXPECT_EQ(Other("ZREMRANGEBYLEX z [c +"), ":2");
}

TEST_F(QueueTest, AnEntryWakesAConsumerAndStaysPending) {
  Other("XGROUP CREATE s g $ MKSTREAM");
  backend_.requests.clear();
  client_->Send({"XREADGROUP GROUP g c BLOCK 0 STREAMS s >"});
  backend_.RunUntilIdle();
  EXPECT_TRUE(
      absl::c_none_of(backend_.requests, std::mem_fn(&kv::Request::IsWrite)));
  Other("XADD s 1-1 f v");
  backend_.RunUntilIdle();
  EXPECT_THAT(client_->Take(), ElementsAre(HasSubstr("1-1")));
  Other("XTRIM s MAXLEN 0");
  EXPECT_EQ(Other("XPENDING s g"), "*4 :1 $3 1-1 $3 1-1 *1 *2 $1 c $1 1");
}

}  // namespace
}  // namespace kv739::redis
