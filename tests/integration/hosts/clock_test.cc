// The time of day is set while servers and a connected client run: nothing that
// waits goes by it. They are shown another clock
// (tests/support/process/stepped_clock.c); the test itself keeps the machine's.
#include <gmock/gmock.h>

#include <cstdint>
#include <cstdio>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/paths.h"
#include "tests/support/process/ports.h"
#include "tests/support/process/process.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

// Far below the smallest step back, and long for a busy machine.
constexpr absl::Duration kSoon = absl::Seconds(30);

// The time of day that programs are shown.
class SteppedClock {
 public:
  SteppedClock() { Write("wb"); }

  void Step(absl::Duration by) {
    ahead_ += absl::ToInt64Nanoseconds(by);
    Write("r+b");  // in place, since they have mapped the file
  }
  std::vector<std::string> environment() const {
    return {std::string("LD_PRELOAD=") +
                BuildPath("tests/integration/libstepped_clock.so"),
            "KV739_TEST_CLOCK=" + file_};
  }

 private:
  void Write(const char* mode) {
    std::FILE* file = std::fopen(file_.c_str(), mode);
    ASSERT_NE(file, nullptr);
    EXPECT_EQ(std::fwrite(&ahead_, sizeof ahead_, 1, file), 1u);
    std::fclose(file);
  }

  const TempDir dir_;
  const std::string file_ = dir_.path() + "/clock";
  int64_t ahead_ = 0;
};

// The server takes the connection and says nothing.
TEST(ClockAloneTest, ACallEndsAtItsDeadlineThoughTheClockIsSetMeanwhile) {
  SteppedClock clock;
  const TempDir dir;
  const Ports ports(1);
  const SilentListener silent(ports[0]);
  const std::string server = absl::StrCat("127.0.0.1:", ports[0]);
  const std::string config = dir.path() + "/cluster.conf";
  WriteFile(config, server + "\n");
  std::vector<std::string> environment = clock.environment();
  environment.push_back("KV739_TIMEOUT_MS=1000");
  auto program = Process::Start(
      {.arguments = {BuildPath("tests/integration/clock_program"), config,
                     server},
       .output = dir.path() + "/output",
       .error = dir.path() + "/output",
       .environment = environment});
  ASSERT_TRUE(program.ok()) << program.status().message();
  EXPECT_TRUE(Eventually(
      [&] {
        clock.Step(absl::Hours(-1));
        return !(*program)->running();
      },
      kSoon));
  EXPECT_THAT(ReadFile(dir.path() + "/output"),
              ::testing::HasSubstr("cannot be reached"));
}

class ClockTest : public ClusterTest {
 protected:
  ClockTest() {
    ClusterOptions options{.failed = ProgramFailed};
    for (int i = 0; i < options.servers; ++i) {
      options.places[i].environment = clock_.environment();
    }
    StartClusterWith(std::move(options));
    if (HasFatalFailure()) return;
    output_ = dir_.path() + "/output";
    auto program = Process::Start(
        {.arguments = {BuildPath("tests/integration/clock_program"),
                       cluster().config()},
         .output = output_,
         .error = output_,
         .environment = clock_.environment()});
    EXPECT_TRUE(program.ok()) << program.status().message();
    if (program.ok()) program_ = *std::move(program);
  }

  int64_t Done() {
    std::ifstream in(output_);
    int64_t done = 0;
    for (std::string line; std::getline(in, line);) done += line == "done";
    return done;
  }
  bool GoesOn() {
    const int64_t before = Done();
    return Eventually([&] { return Done() > before + 5; }, kSoon);
  }

  const TempDir dir_;
  SteppedClock clock_;
  std::string output_;
  std::unique_ptr<Process> program_;
};

TEST_F(ClockTest, AClientFindsServersThatWereStartedAgain) {
  ASSERT_NE(program_, nullptr);
  ASSERT_TRUE(GoesOn()) << ReadFile(output_);
  for (const absl::Duration step :
       {absl::Seconds(-90), absl::Hours(-1), absl::Hours(1)}) {
    clock_.Step(step);
    // The client meets the end of every server.
    for (int i = 0; i < cluster().size(); ++i) {
      ASSERT_TRUE(cluster().TransferLeader(cluster().only_group(), i).ok());
      ASSERT_TRUE(GoesOn()) << step << ", server " << i;
      cluster().KillHard(i);
      ASSERT_TRUE(cluster().Restart(i).ok());
      ASSERT_TRUE(GoesOn()) << step << ", server " << i << " was killed\n"
                            << ReadFile(output_);
    }
  }
}

TEST_F(ClockTest, AServerStopsInItsUsualTime) {
  ASSERT_NE(program_, nullptr);
  ASSERT_TRUE(GoesOn()) << ReadFile(output_);
  clock_.Step(absl::Hours(-1));
  for (int i = 0; i < 2; ++i) {
    const int leader = cluster().WaitForLeader(cluster().only_group());
    ASSERT_GE(leader, 0);
    cluster().Terminate(leader);
    EXPECT_EQ(cluster().WaitExit(leader, kSoon), 0)
        << ReadFile(cluster().log_path(leader));
  }
  EXPECT_TRUE(GoesOn()) << ReadFile(output_);
}

}  // namespace
}  // namespace kv739::test
