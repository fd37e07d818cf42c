// What commands do at a limit: readers make progress, and errors are counted.
#include <gmock/gmock.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

class LimitsTest : public ::testing::Test {
 protected:
  static constexpr size_t kLimit = 16 << 20;
  static constexpr size_t kElements = 50;

  LimitsTest() {
    server_.services.report_limit = [this](auto...) { ++reported_; };
  }

  std::string Call(const std::vector<std::string>& lines) {
    client_->Send(lines);
    backend_.RunUntilIdle();
    return client_->Take().at(lines.size() - 1);
  }
  // The stream s with the group g, and the hash h. Each exceeds the limit.
  void Fill() {
    Call({"XGROUP CREATE s g 0 MKSTREAM"});
    for (size_t n = 1; n <= kElements; ++n) {
      Call({absl::StrCat("XADD s ", n, "-7 f ", large_),
            absl::StrCat("HSET h ", n, "-7 ", large_)});
    }
  }
  // Returns a read whose deliveries take much room to record.
  std::string FillWithSmallEntries(size_t count) {
    std::vector<std::string> lines = {"XGROUP CREATE s g 0 MKSTREAM"};
    for (size_t n = 1; n <= count; ++n)
      lines.push_back(absl::StrCat("XADD s ", n, "-7 f v"));
    Call(lines);
    return "XREADGROUP GROUP g " + std::string(1000, 'c') + " STREAMS s >";
  }
  // The ids and fields of Fill() in a reply.
  static std::vector<std::string> IdsIn(const std::string& reply) {
    std::vector<std::string> ids = absl::StrSplit(reply, ' ');
    std::erase_if(ids, [](auto& word) { return !absl::EndsWith(word, "-7"); });
    return ids;
  }
  // Repeats `line`, with the last id for "@", until it has had `count` ids.
  void ExpectProgress(const std::string& line, size_t count = kElements) {
    std::vector<std::string> ids;
    for (size_t calls = 0; ids.size() < count; ++calls) {
      ASSERT_LT(calls, 10u);
      const std::string last = ids.empty() ? "0" : ids.back();
      const auto more = IdsIn(Call({absl::StrReplaceAll(line, {{"@", last}})}));
      ASSERT_LT(more.size(), count);
      ids.insert(ids.end(), more.begin(), more.end());
    }
    for (size_t n = 0; n < ids.size(); ++n)
      ASSERT_EQ(ids[n], absl::StrCat(n + 1, "-7"));
    EXPECT_EQ(reported_, 0);
  }

  const std::string large_ = std::string(400'000, 'x');
  FakeBackend backend_;
  TestServer server_{&backend_,
                     {.max_command_bytes = kLimit,
                      .transaction_bytes = 2 * kLimit,
                      .read_memory = kLimit}};
  std::unique_ptr<TestConnection> client_ = server_.Connect();
  int reported_ = 0;
};

TEST_F(LimitsTest, ReadersOfAStreamGetWhatFits) {
  Fill();
  ExpectProgress("XREAD STREAMS s @");
  ExpectProgress("XREADGROUP GROUP g c BLOCK 5 STREAMS s >");
  ExpectProgress("XREADGROUP GROUP g c STREAMS s @");
  EXPECT_THAT(Call({"XPENDING s g"}), ::testing::StartsWith("*4 :50 "));
}

TEST_F(LimitsTest, AReplyThatFitsIsWhole) {
  Fill();
  for (const char* line :
       {"XREAD COUNT 41 STREAMS s 0",
        "XREADGROUP GROUP g c COUNT 41 STREAMS s >",
        "XREADGROUP GROUP g c STREAMS s 0", "XAUTOCLAIM s g other 0 0"}) {
    EXPECT_EQ(IdsIn(Call({line})).size(), 41u) << line;
    EXPECT_EQ(
        IdsIn(Call({"MULTI", absl::StrReplaceAll(line, {{">", "0"}}), "EXEC"}))
            .size(),
        41u)
        << line;
  }
}

TEST_F(LimitsTest, TheStreamsOfOneReadShareTheRoom) {
  Fill();
  Call({"XGROUP CREATE t g 0 MKSTREAM", "XGROUP CREATE u g 0 MKSTREAM",
        "XADD u 99-7 f v"});
  for (size_t n = 1; n <= kElements; ++n)
    Call({absl::StrCat("XADD t ", 100 + n, "-7 f ", large_)});
  const auto expect_all = [this](const std::string& line) {
    EXPECT_THAT(IdsIn(Call({line})),
                ::testing::IsSupersetOf({"5-7", "105-7", "99-7"}))
        << line;
  };
  expect_all("XREAD STREAMS s t u 0 0 0");
  expect_all("XREADGROUP GROUP g c STREAMS s t u > > >");
  Call({"XREADGROUP GROUP g c STREAMS s >"});
  expect_all("XREADGROUP GROUP g c COUNT 100 STREAMS s t u 0 0 0");
  EXPECT_EQ(reported_, 0);
}

TEST_F(LimitsTest, ARepeatedStreamIsReadInTheOrderOfItsKeys) {
  Call({"XGROUP CREATE s g 0 MKSTREAM", "XADD s 1-7 f v", "XADD s 2-7 f v",
        "XADD s 3-7 f v"});
  EXPECT_THAT(IdsIn(Call({"XREADGROUP GROUP g c COUNT 2 STREAMS s s > >"})),
              ::testing::ElementsAre("1-7", "2-7", "3-7"));
}

TEST_F(LimitsTest, AGroupDeliversOnlyWhatItCanRecord) {
  ExpectProgress(FillWithSmallEntries(12'000), 12'000);
}

TEST_F(LimitsTest, AGroupDeliversAllThatItCanRecord) {
  const std::string read = FillWithSmallEntries(6000);
  EXPECT_EQ(IdsIn(Call({read})).size(), 6000u);
}

TEST_F(LimitsTest, AnExecOrScriptFailsInsteadOfCutting) {
  Fill();
  EXPECT_THAT(
      Call({"MULTI", "XREAD STREAMS s 0", "DEL s", "EXEC"}).substr(0, 99),
      ::testing::HasSubstr("the limit"));
  EXPECT_THAT(
      Call({"MULTI", "XREADGROUP GROUP g c STREAMS s >", "EXEC"}).substr(0, 99),
      ::testing::HasSubstr("the limit"));
  EXPECT_THAT(Call({"EVAL XREAD_STREAMS_s_0 0"}).substr(0, 99),
              ::testing::HasSubstr("the limit"));
  EXPECT_EQ(reported_, 3);
  EXPECT_EQ(Call({"XLEN s"}), ":50");
  EXPECT_THAT(Call({"XPENDING s g"}), ::testing::StartsWith("*4 :0 "));
}

TEST_F(LimitsTest, AnExecOrScriptRecordsAllDeliveriesOrNone) {
  const std::string read = FillWithSmallEntries(12'000);
  EXPECT_THAT(Call({"MULTI", read, "DEL s", "EXEC"}).substr(0, 199),
              ::testing::HasSubstr("nothing was written"));
  EXPECT_THAT(Call({"XPENDING s g"}), ::testing::StartsWith("*4 :0 "));
  const std::string script = absl::StrReplaceAll(read, {{" ", "_"}});
  EXPECT_THAT(Call({"EVAL " + script + " 0"}).substr(0, 199),
              ::testing::HasSubstr("nothing was written"));
}

TEST_F(LimitsTest, APipelineCutsOnlyTheReplyThatDoesNotFit) {
  Fill();
  client_->Send({"INCR n", "EVAL INCR_n 0", "XREAD STREAMS s 0",
                 "XREAD COUNT 41 STREAMS s 0", "INCR n"});
  backend_.RunUntilIdle();
  const Replies replies = client_->Take();
  ASSERT_EQ(replies.size(), 5u);
  EXPECT_THAT(IdsIn(replies[2]), ::testing::Contains("1-7"));
  EXPECT_EQ(IdsIn(replies[3]).size(), 41u);
  EXPECT_EQ(replies[4], ":3");
  EXPECT_EQ(reported_, 0);
}

TEST_F(LimitsTest, ABlockedReaderGetsWhatFits) {
  Fill();
  const auto reader = server_.Connect();
  reader->Send({"XREAD BLOCK 0 STREAMS t 0"});
  backend_.RunUntilIdle();
  Call({"RENAME s t"});
  EXPECT_THAT(IdsIn(reader->Take().at(0)), ::testing::Contains("1-7"));
  EXPECT_EQ(reported_, 0);
}

TEST_F(LimitsTest, ACursorContinuesAfterWhatFits) {
  Fill();
  ExpectProgress("XREADGROUP GROUP g c STREAMS s >");
  for (const char* line : {"XAUTOCLAIM s g other 0 @", "HSCAN h @ COUNT 100"}) {
    std::set<std::string> ids;
    std::string cursor = "0";
    do {
      const std::string reply =
          Call({absl::StrReplaceAll(line, {{"@", cursor}})});
      ASSERT_EQ(reply[0], '*') << reply;
      const std::vector<std::string> start =
          absl::StrSplit(reply, absl::MaxSplits(' ', 3));
      cursor = start[2];
      for (const std::string& id : IdsIn(start[3])) ids.insert(id);
    } while (cursor != "0" && cursor != "0-0");
    EXPECT_EQ(ids.size(), kElements) << line;
  }
}

TEST_F(LimitsTest, EachErrorAtALimitIsCountedOnce) {
  Fill();
  backend_.Put("k", large_);
  const auto repeated = [](std::string line, int count, bool numbered) {
    for (int n = 0; n < count; ++n)
      absl::StrAppend(&line, " k", numbered ? absl::StrCat(n) : "");
    return line;
  };
  const std::string word(5000, 'w');
  for (const std::string& line : std::vector<std::string>{
           "XRANGE s - +", "HGETALL h", repeated("MGET", 50, false),
           "SET " + word + " v", "SETRANGE k 1024000 x",
           "PUBLISH " + word + " m", "SUBSCRIBE " + word, "KEYS " + word,
           "HSCAN h 0 MATCH " + word, "XGROUP CREATECONSUMER s g " + word,
           "SRANDMEMBER none -2000000", repeated("WATCH", 501, true),
           repeated("BLPOP", 1001, true) + " 1", "EVAL SET_" + word + "_v 0"}) {
    reported_ = 0;
    EXPECT_THAT(Call({line}).substr(0, 99), ::testing::StartsWith("-ERR"));
    EXPECT_EQ(reported_, 1) << line.substr(0, 30);
  }
  reported_ = 0;
  for (const char* line : {"GET", "INCR k", "XTRIM s MAXLEN ~ 1 LIMIT -1"})
    EXPECT_THAT(Call({line}), ::testing::StartsWith("-ERR"));
  EXPECT_EQ(reported_, 0);
}

}  // namespace
}  // namespace kv739::redis
