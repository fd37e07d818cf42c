// Programs in the languages that are installed here, each with one address.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "tests/integration/cluster/multi_group.h"
#include "tests/support/process/paths.h"

namespace kv739::test {
namespace {

constexpr char kLanguages[] = "tests/integration/languages.sh";
constexpr int kSkipped = 77;
// For a compiler too, on a busy machine.
constexpr absl::Duration kCompiled = absl::Seconds(240);

std::vector<std::string> LanguageCommand(const std::string& heading,
                                         const Cluster& cluster, int server) {
  return {"/usr/bin/env",
          absl::StrCat("BUILD=", BuildPath(".")),
          kLanguages,
          heading,
          cluster.address(server),
          absl::StrCat("127.0.0.1:", cluster.http_port(server))};
}

class LanguagesTest : public SharedClusterTest,
                      public ::testing::WithParamInterface<const char*> {};

TEST_P(LanguagesTest, TheProgramOfThePageRuns) {
  const int leader = cluster().WaitForLeader(cluster().only_group());
  ASSERT_GE(leader, 0);
  const int follower = (leader + 1) % cluster().size();
  const auto ran =
      RunCommand(LanguageCommand(GetParam(), cluster(), follower), kCompiled);
  ASSERT_TRUE(ran.ok()) << ran.status().message();
  if (ran->code == kSkipped) GTEST_SKIP() << ran->output;
  EXPECT_EQ(ran->code, 0) << ran->output << ran->error;
}

// The headings of the page.
INSTANTIATE_TEST_SUITE_P(Page, LanguagesTest,
                         ::testing::Values("C++", "Python", "curl",
                                           "Python, HTTP", "Python, gRPC",
                                           "Node", "Java, HTTP", "Java, gRPC"));

// A program of tests/integration/languages, which appends numbers and prints
// those that were acknowledged.
class Appender {
 public:
  Appender(std::string name, const std::string& dir)
      : name_(std::move(name)), files_(dir + "/" + name_) {}

  absl::Status Start(std::vector<std::string> command,
                     const std::string& program) {
    command.push_back("tests/integration/languages/" + program);
    auto started = Process::Start({.arguments = std::move(command),
                                   .output = files_ + ".out",
                                   .error = files_ + ".err"});
    if (!started.ok()) return started.status();
    process_ = *std::move(started);
    return absl::OkStatus();
  }
  // How many numbers, from 0 on; -1 while it is being compiled.
  int acknowledged() const {
    const std::string text = ReadFile(files_ + ".out");
    const std::vector<std::string> lines = absl::StrSplit(text, '\n');
    if (lines.size() < 2) return -1;
    int last = 0;  // the line before is complete
    return absl::SimpleAtoi(lines[lines.size() - 2], &last) ? last + 1 : 0;
  }
  std::optional<int> Wait(absl::Duration timeout) {
    return process_->Wait(timeout);
  }
  bool running() { return process_->running(); }
  const std::string& name() const { return name_; }
  std::string said() const {
    return absl::StrCat(name_, ": ", ReadFile(files_ + ".err"));
  }

  // Each number is there once, in its place, and there are no others.
  void Check(Client& client) const {
    constexpr int kInKey = 100;
    constexpr int kNoSuchKey = 1;
    const int count = acknowledged();
    for (int from = 0; from <= count; from += kInKey) {
      std::string expected;
      for (int n = from; n < std::min(count, from + kInKey); ++n) {
        absl::StrAppend(&expected, n, " ");
      }
      const std::string key = absl::StrCat(name_, "/", from / kInKey);
      const Answer answer = client.Get(key);
      if (expected.empty()) {
        EXPECT_EQ(answer.code, kNoSuchKey) << key << ": " << answer;
      } else {
        EXPECT_EQ(answer.seen, expected) << key << ": " << answer;
      }
    }
  }

 private:
  const std::string name_;
  const std::string files_;
  std::unique_ptr<Process> process_;
};

class LanguagesFailoverTest : public MultiGroupTest {
 protected:
  // Those whose language is installed; they begin together, so that none is
  // compiled while others keep the processors busy.
  void StartAppenders(int server) {
    struct Program {
      const char* name;
      const char* heading;
      const char* file;
    };
    std::vector<std::unique_ptr<Appender>> started;
    for (const auto& [name, heading, file] :
         {Program{"python", "Python, gRPC", "append.py"},
          Program{"java", "Java, gRPC", "Append.java"},
          Program{"node", "Node", "append.mjs"}}) {
      started.push_back(std::make_unique<Appender>(name, cluster().dir()));
      const absl::Status status = started.back()->Start(
          LanguageCommand(heading, cluster(), server), file);
      ASSERT_TRUE(status.ok()) << status.message();
    }
    for (auto& appender : started) {
      Eventually(
          [&] { return appender->acknowledged() >= 0 || !appender->running(); },
          kCompiled);
      if (appender->Wait(absl::ZeroDuration()) == kSkipped) {
        std::printf("%s is not installed\n", appender->name().c_str());
      } else {
        appenders_.push_back(std::move(appender));
      }
    }
    client_ = OpenClient();
    client_->Put("start", "");
  }
  // Until each has had more numbers acknowledged.
  void AllGoOn() {
    constexpr int kMore = 20;
    for (const auto& appender : appenders_) {
      const int before = appender->acknowledged();
      Eventually([&] {
        return appender->acknowledged() >= before + kMore ||
               !appender->running();
      });
      ASSERT_TRUE(appender->running()) << appender->said();
      ASSERT_GE(appender->acknowledged(), before + kMore) << appender->name();
    }
  }

  std::unique_ptr<Client> client_;
  std::vector<std::unique_ptr<Appender>> appenders_;
};

TEST_F(LanguagesFailoverTest, LeadersDieAndNoProgramNotices) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(10));
  ASSERT_EQ(cluster().groups().size(), 2u);
  const int server = Follower();
  ASSERT_NO_FATAL_FAILURE(StartAppenders(server));
  if (appenders_.empty()) GTEST_SKIP() << "no language is installed";
  int killed = 0;
  for (const auto& [group, members] : cluster().groups()) {
    ASSERT_NO_FATAL_FAILURE(AllGoOn());
    const int leader = cluster().WaitForLeader(group);
    ASSERT_GE(leader, 0);
    if (leader == server) continue;
    cluster().KillHard(leader);
    ++killed;
    ASSERT_NO_FATAL_FAILURE(AllGoOn());
    ASSERT_TRUE(cluster().Restart(leader).ok());
  }
  EXPECT_GE(killed, 1);
  ASSERT_NO_FATAL_FAILURE(AllGoOn());
  client_->Put("stop", "");
  for (const auto& appender : appenders_) {
    EXPECT_EQ(appender->Wait(kPatience), 0) << appender->said();
    appender->Check(*client_);
    std::printf("%s: %d numbers\n", appender->name().c_str(),
                appender->acknowledged());
  }
}

}  // namespace
}  // namespace kv739::test
