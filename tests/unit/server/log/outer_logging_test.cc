// Log lines: their form, that nothing in a message can break it, and that
// nobody waits for whoever reads them.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <future>
#include <nlohmann/json.hpp>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/log/log_memory.h"
#include "server/log/log_writer.h"
#include "server/log/logging.h"
#include "server/log/role_log.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::MatchesRegex;
using ::testing::Not;
using ::testing::SizeIs;

class FakeClock : public Clock {
 public:
  uint64_t MonotonicNanos() const override { return now; }
  uint64_t WallMillis() const override { return 0; }
  uint64_t now = 1;
};

template <typename F>
std::string LinesOf(F f) {
  ::testing::internal::CaptureStderr();
  f();
  return ::testing::internal::GetCapturedStderr();
}

class LoggingTest : public ::testing::Test {
 protected:
  // Servers 1 to 9 are h1:1 to h9:1.
  LoggingTest() {
    SetServerAddresses([](raft::NodeId id) {
      return id.value() < 10 ? absl::StrCat("h", id.value(), ":1") : "";
    });
  }
  ~LoggingTest() override {
    SetServerAddresses(nullptr);
    EXPECT_TRUE(StartLogging({}).ok());
  }
};

constexpr char kTime[] = "[0-9-]+T[0-9:]+\\.[0-9][0-9][0-9]Z";

TEST_F(LoggingTest, TextHasTimeLevelAndNode) {
  ASSERT_TRUE(StartLogging({"info", "text", "localhost:50051"}).ok());
  EXPECT_THAT(LinesOf([] { LogInfo("group ", 3, ": leader in term ", 7); }),
              MatchesRegex(absl::StrCat(kTime,
                                        " info  localhost:50051 group 3: "
                                        "leader in term 7\n")));
  EXPECT_THAT(LinesOf([] { LogWarn("disk"); }), HasSubstr(" warn  "));
  EXPECT_THAT(LinesOf([] { LogError("disk"); }), HasSubstr(" error "));
}

TEST_F(LoggingTest, LevelsBelowTheOneSetAreSilent) {
  EXPECT_THAT(LinesOf([] { LogDebug("x"); }), IsEmpty());
  ASSERT_TRUE(StartLogging({"error", "text", ""}).ok());
  EXPECT_THAT(LinesOf([] { LogWarn("x"); }), IsEmpty());
  EXPECT_THAT(LinesOf([] { LogError("x"); }), Not(IsEmpty()));
  EXPECT_FALSE(LogEnabled(LogLevel::kWarn));
  ASSERT_TRUE(StartLogging({"trace", "text", ""}).ok());
  EXPECT_THAT(LinesOf([] { Log(LogLevel::kTrace, "x"); }), Not(IsEmpty()));
}

TEST_F(LoggingTest, UnknownWordsAreRefusedAndChangeNothing) {
  EXPECT_FALSE(StartLogging({"loud", "json", ""}).ok());
  EXPECT_FALSE(StartLogging({"debug", "xml", ""}).ok());
  EXPECT_THAT(LinesOf([] { LogDebug("x"); }), IsEmpty());
  EXPECT_THAT(LinesOf([] { LogInfo("x"); }), Not(HasSubstr("{")));
}

TEST_F(LoggingTest, OneMessageIsOneLine) {
  const std::string line =
      LinesOf([] { LogInfo("a\nb\rc\x1b[31m {} %s ", "\t\x7f"); });
  EXPECT_EQ(std::count(line.begin(), line.end(), '\n'), 1);
  EXPECT_THAT(line, HasSubstr("a\\nb\\x0dc\\x1b[31m {} %s \\x09\\x7f\n"));
}

TEST_F(LoggingTest, JsonLinesParseWhateverTheMessage) {
  ASSERT_TRUE(StartLogging({"info", "json", "h\"o:1"}).ok());
  for (const std::string& message :
       {std::string("plain"), std::string("q\"uo\\te\n\t\x01"),
        std::string("na\0ul", 5), std::string("gr\xc3\xbc\xc3\x9f")}) {
    const std::string line = LinesOf([&] { LogInfo(message); });
    EXPECT_EQ(std::count(line.begin(), line.end(), '\n'), 1);
    const auto json = nlohmann::json::parse(line, nullptr, false);
    ASSERT_FALSE(json.is_discarded()) << line;
    EXPECT_EQ(json["message"], message);
    EXPECT_EQ(json["level"], "info");
    EXPECT_EQ(json["node"], "h\"o:1");
    EXPECT_THAT(json["time"].get<std::string>(), MatchesRegex(kTime));
  }
  // Bytes that are no UTF-8 are replaced: JSON cannot hold them.
  for (const char* message :
       {"a\xff", "a\xc3", "a\xc3(", "\x80", "\xc0\x80", "\xe0\x80\x80",
        "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xf0\x9f\x98"}) {
    const std::string line = LinesOf([&] { LogInfo(message); });
    const auto json = nlohmann::json::parse(line, nullptr, false);
    ASSERT_FALSE(json.is_discarded()) << line;
    EXPECT_THAT(json["message"].get<std::string>(), HasSubstr("\ufffd"));
  }
}

TEST_F(LoggingTest, TypedPiecesBecomeTextAndFields) {
  const auto log = [] {
    LogInfo(EventType::kMove, raft::GroupId(0), ": ", raft::NodeId(2), " and ",
            raft::NodeId(3), ", ", raft::Term(7),
            LogField("reason", "a\"b\n\xff"));
  };
  EXPECT_THAT(LinesOf(log), EndsWith(" group 0: h2:1 and h3:1, term 7\n"));
  ASSERT_TRUE(StartLogging({"info", "json", ""}).ok());
  EXPECT_THAT(LinesOf(log),
              EndsWith(R"("level":"info","message":"group 0: h2:1 and h3:1, )"
                       R"(term 7","group":0,"peer":"h2:1","term":7,)"
                       R"("reason":"a\"b\n�","type":"move"})"
                       "\n"));
  EXPECT_EQ(RecentLog().Newest(1).at(0).text, "group 0: h2:1 and h3:1, term 7");
  EXPECT_EQ(RecentLog().Newest(1).at(0).type, "move");
}

TEST_F(LoggingTest, TextNeverBecomesAField) {
  ASSERT_TRUE(StartLogging({"info", "json", ""}).ok());
  const std::string text = R"(group 1","term":2,"x":")";
  const auto json = nlohmann::json::parse(LinesOf([&] { LogInfo(text); }));
  EXPECT_EQ(json["message"], text);
  EXPECT_EQ(json["type"], "other");
  EXPECT_EQ(json.size(), 4u) << json;
}

TEST_F(LoggingTest, ServersHaveTheirIdOnlyWhereItIsNeeded) {
  EXPECT_EQ(ServerName(raft::NodeId(2)), "h2:1");
  EXPECT_EQ(ServerName(raft::NodeId(26)), "node 000000000000001a");
  EXPECT_EQ(ServerNameAndId(raft::NodeId(2)), "h2:1 (node 0000000000000002)");
  EXPECT_EQ(ServerNameAndId(raft::NodeId(26)), "node 000000000000001a");
}

TEST_F(LoggingTest, LimitLetsOneLineThroughAndCountsTheRest) {
  FakeClock clock;
  LogLimit limit(10, &clock);
  const auto log = [&] { limit.Log(LogLevel::kInfo, "peer ", 7, " is away"); };
  EXPECT_THAT(LinesOf(log), HasSubstr("peer 7 is away\n"));
  EXPECT_THAT(LinesOf([&] {
                for (int i = 0; i < 5; ++i) log();
              }),
              IsEmpty());
  clock.now += 9'999'999'999;
  EXPECT_THAT(LinesOf(log), IsEmpty());
  clock.now += 1;
  EXPECT_THAT(LinesOf(log), HasSubstr("is away (6 similar suppressed)\n"));
  clock.now += 10'000'000'000;
  EXPECT_THAT(LinesOf(log), HasSubstr("is away\n"));
}

TEST_F(LoggingTest, LimitCountsEveryLineOfManyThreads) {
  FakeClock clock;
  LogLimit limit(10, &clock);
  constexpr int kThreads = 4;
  constexpr uint64_t kEach = 1000;
  std::atomic<uint64_t> admitted{0};
  std::atomic<uint64_t> told{0};
  const auto offer = [&] {
    uint64_t left_out = 0;
    if (limit.Admit(&left_out)) {
      ++admitted;
      told += left_out;
    }
  };
  std::vector<std::thread> threads;
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&] {
      for (uint64_t i = 0; i < kEach; ++i) offer();
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(admitted, 1u);
  clock.now += 10'000'000'000;
  offer();
  EXPECT_EQ(admitted, 2u);
  EXPECT_EQ(told, kThreads * kEach - 1);
}

class RoleLogTest : public LoggingTest {
 protected:
  using Role = raft::Role;
  using Why = raft::RoleReason;

  static raft::RoleChange Change(Role from, Role to, Why reason,
                                 uint64_t peer = 0, uint64_t leader = 0) {
    return {from,
            {to, raft::Term(7), raft::NodeId(leader)},
            reason,
            raft::NodeId(peer)};
  }
  static raft::RoleChange Follows() {
    return Change(Role::kCandidate, Role::kFollower, Why::kLeaderFound, 2, 2);
  }
  // The lines that `changes` cause, if they happen `times` times.
  static std::vector<std::string> Report(
      RoleLog& log, const std::vector<raft::RoleChange>& changes,
      int times = 1) {
    const std::string text = LinesOf([&] {
      for (int i = 0; i < times; ++i) {
        for (const raft::RoleChange& change : changes) log.Report(change);
      }
    });
    return absl::StrSplit(text, '\n', absl::SkipEmpty());
  }

  FakeClock clock_;
  LogLimit server_limit_{1, &clock_, RoleLog::kServerBurst};
  RoleLog log_{raft::GroupId(3), &clock_, &server_limit_};
};

TEST_F(RoleLogTest, LinesSayWhatHappenedAndWhy) {
  EXPECT_THAT(
      Report(log_,
             {Change(Role::kFollower, Role::kCandidate,
                     Why::kLeaderDisconnected, 2),
              Change(Role::kCandidate, Role::kLeader, Why::kElectionWon, 0, 1),
              Change(Role::kLeader, Role::kFollower, Why::kHigherTerm, 4, 4),
              Change(Role::kFollower, Role::kFollower, Why::kHigherTerm, 5)}),
      ElementsAre(EndsWith(" group 3: starting an election, term 7: lost the "
                           "connection to the leader h2:1"),
                  EndsWith(" group 3: this server is the leader, term 7"),
                  EndsWith(" group 3: stepping down as leader, term 7: h4:1 "
                           "has a higher term"),
                  EndsWith(" group 3: the leader is h4:1, term 7")));
  ASSERT_TRUE(StartLogging({"info", "json", ""}).ok());
  EXPECT_THAT(
      Report(log_, {Change(Role::kLeader, Role::kFollower, Why::kTransfer, 2)}),
      ElementsAre(EndsWith(R"(transfer to h2:1","group":3,"term":7,)"
                           R"("role":"follower","reason":"transfer",)"
                           R"("peer":"h2:1","type":"leader"})")));
}

TEST_F(RoleLogTest, EndlessCampaignsGetFewLines) {
  const raft::RoleChange campaign =
      Change(Role::kCandidate, Role::kCandidate, Why::kElectionTimeout);
  EXPECT_THAT(Report(log_, {campaign}, 999),
              ElementsAre(EndsWith("no known leader"), EndsWith("(attempt 10)"),
                          EndsWith("(attempt 100)")));
  EXPECT_THAT(Report(log_, {Follows(), campaign}), SizeIs(2));
}

TEST_F(RoleLogTest, LimitsSpareTheLeadersOwnLines) {
  EXPECT_THAT(Report(log_, {Follows()}, RoleLog::kGroupBurst + 5),
              SizeIs(RoleLog::kGroupBurst));
  size_t lines = RoleLog::kGroupBurst;
  for (uint64_t group = 4; group < 304; ++group) {
    RoleLog other(raft::GroupId(group), &clock_, &server_limit_);
    lines += Report(other, {Follows()}).size();
  }
  EXPECT_EQ(lines, RoleLog::kServerBurst);
  EXPECT_THAT(
      Report(log_,
             {Change(Role::kCandidate, Role::kLeader, Why::kElectionWon, 0, 1),
              Change(Role::kLeader, Role::kFollower, Why::kQuorumLost)}),
      ElementsAre(HasSubstr("is the leader"), HasSubstr(" warn ")));
  clock_.now += 10'000'000'000;
  EXPECT_THAT(Report(log_, {Follows()}, 2),
              ElementsAre(EndsWith("(125 similar suppressed)")));
}

TEST_F(RoleLogTest, OtherEventsStayInMemory) {
  LinesOf([] {
    for (size_t i = 0; i < LogMemory::kLines; ++i) LogInfo("event ", i);
  });
  Report(log_,
         {Change(Role::kCandidate, Role::kLeader, Why::kElectionWon, 0, 1)},
         2 * LogMemory::kLines);
  const std::vector<LogLine> lines = RecentLog().Newest(1000);
  ASSERT_EQ(lines.size(), LogMemory::kLines);
  EXPECT_EQ(lines.front().text, "event 100");
  EXPECT_THAT(lines.back().text, HasSubstr("is the leader"));
}

// A pipe that nobody reads until the test does.
class LogWriterTest : public ::testing::Test {
 protected:
  LogWriterTest() {
    EXPECT_EQ(pipe2(ends_, O_CLOEXEC), 0);
    writer_ = LogWriter::Start(ends_[1], [this](uint64_t lost) {
      writer_->Write(absl::StrCat("lost ", lost, "\n"), false);
      told_.set_value(lost);
    });
  }
  ~LogWriterTest() override {
    // The thread goes on from there, and is done with this object then.
    if (ends_[0] >= 0) close(ends_[0]);
    EXPECT_TRUE(writer_->WaitUntilWritten());
  }

  // Numbered lines, the last of which finds no room.
  int FillUp() {
    int written = 0;
    while (writer_->lost() == 0) {
      writer_->Write(absl::StrCat(written++, std::string(1000, '.'), "\n"),
                     false);
    }
    return written;
  }
  std::string ReadUntil(const std::string& text) {
    std::string all;
    char buffer[4096];
    while (all.find(text) == std::string::npos) {
      const ssize_t n = read(ends_[0], buffer, sizeof(buffer));
      if (n <= 0) break;
      all.append(buffer, static_cast<size_t>(n));
    }
    return all;
  }

  int ends_[2];
  LogWriter* writer_ = nullptr;
  std::promise<uint64_t> told_;
};

TEST_F(LogWriterTest, DropsWhatFindsNoRoomAndSaysSo) {
  const int lines = FillUp();
  EXPECT_GT(static_cast<size_t>(lines) * 1000, LogWriter::kMaxBytes / 2);
  for (int i = 0; i < 10; ++i) writer_->Write("too late\n", false);
  EXPECT_EQ(writer_->lost(), 11u);
  EXPECT_FALSE(writer_->WaitUntilWritten()) << "nobody reads";

  const std::string all = ReadUntil("lost 11\n");
  EXPECT_EQ(told_.get_future().get(), 11u);
  // What was taken is there, whole and in its order.
  int next = 0;
  for (const absl::string_view line : absl::StrSplit(all, '\n')) {
    if (line.empty() || line == "lost 11") continue;
    EXPECT_EQ(line, absl::StrCat(next, std::string(1000, '.')));
    ++next;
  }
  EXPECT_EQ(next, lines - 1);
  EXPECT_TRUE(writer_->WaitUntilWritten());
  writer_->Write("there is room again\n", false);
  EXPECT_EQ(ReadUntil("\n"), "there is room again\n");
}

TEST_F(LogWriterTest, LastWordsFindRoomBehindChatter) {
  FillUp();
  writer_->Write("the log has failed\n", true);
  EXPECT_EQ(writer_->lost(), 1u);
  EXPECT_THAT(ReadUntil("failed\n"), HasSubstr("the log has failed\n"));
}

TEST_F(LogWriterTest, GoesOnWithoutAReader) {
  // SIGPIPE would end this process.
  ASSERT_EQ(signal(SIGPIPE, SIG_DFL), SIG_DFL);
  close(std::exchange(ends_[0], -1));
  for (int i = 0; i < 3; ++i) writer_->Write("hello\n", false);
  EXPECT_TRUE(writer_->WaitUntilWritten());
  EXPECT_EQ(writer_->lost(), 3u);
}

}  // namespace
}  // namespace kv739::server
