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
#include "server/log/log_writer.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::MatchesRegex;
using ::testing::Not;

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
  ~LoggingTest() override { EXPECT_TRUE(StartLogging({}).ok()); }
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
    EXPECT_THAT(json["message"].get<std::string>(), HasSubstr("?"));
  }
}

TEST_F(LoggingTest, KeysAreShownByHashOnly) {
  EXPECT_THAT(LoggableKey("secret-name"), Not(HasSubstr("secret")));
  EXPECT_THAT(LoggableKey("secret-name"), HasSubstr("11 bytes"));
  EXPECT_EQ(LoggableKey("a"), LoggableKey("a"));
  EXPECT_NE(LoggableKey("a"), LoggableKey("b"));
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
