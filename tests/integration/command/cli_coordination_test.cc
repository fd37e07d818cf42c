// Time to live, transactions, watches, locks and elections in the kv739
// command.
#include <signal.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;
using ::testing::MatchesRegex;

class CliCoordinationTest : public SharedClusterTest {
 protected:
  using Words = std::vector<std::string>;
  static constexpr int kLockLost = 8;

  // A command in the background, and the files that it prints to.
  struct Job {
    std::unique_ptr<Process> process;
    std::string output;
    std::string error;
  };

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(SharedClusterTest::SetUp());
    ASSERT_TRUE(Eventually([] {  // waits for the feature level
      return Kv739({"set", "level", "", "--ttl", "1h"}).code == kOk;
    }));
  }

  static Words Line(Words words) {
    words.insert(words.begin(), {CommandProgram(), "-c", cluster().config(),
                                 "--connect-timeout", "20000"});
    return words;
  }
  static CommandResult Kv739(Words words, const std::string& input = "") {
    const auto result = RunCommand(Line(std::move(words)), kPatience, input);
    EXPECT_TRUE(result.ok()) << result.status();
    return result.value_or(CommandResult{-1000});
  }
  static nlohmann::json JsonOf(Words words) {
    words.insert(words.begin(), "--json");
    return nlohmann::json::parse(Kv739(std::move(words)).output);
  }
  static bool Shows(const std::string& path, const std::string& text) {
    return Eventually([&] { return absl::StrContains(ReadFile(path), text); });
  }

  Job Start(Words words) { return StartProgram(Line(std::move(words))); }
  // As a terminal starts it: in a process group of its own, and with SIGINT.
  Job StartInGroup(Words words) {
    words = Line(std::move(words));
    words.insert(words.begin(), {"/usr/bin/env", "--default-signal", "setsid"});
    return StartProgram(std::move(words));
  }
  Job StartProgram(Words words) {
    const std::string name = absl::StrCat(dir_.path(), "/", jobs_++);
    Job job = {nullptr, name + ".out", name + ".err"};
    job.process = Process::Start({.arguments = std::move(words),
                                  .output = job.output,
                                  .error = job.error})
                      .value();
    return job;
  }

  // Holds `key` for a command whose child ignores SIGTERM, in another session.
  Job StartStubborn(const std::string& key) {
    const std::string script =
        "trap 'echo terminated; exit' TERM; "
        "setsid sh -c 'trap \"\" TERM; echo $$; exec sleep 100' & wait";
    Job job = Start({"lock", key, "--ttl", "3s", "--", "sh", "-c", script});
    EXPECT_TRUE(Shows(job.output, "\n"));
    stubborn_ = std::stoi(ReadFile(job.output));
    return job;
  }
  bool StubbornIsGone() const { return kill(stubborn_, 0) != 0; }

  TempDir dir_;

 private:
  int jobs_ = 0;
  pid_t stubborn_ = 0;
};

TEST_F(CliCoordinationTest, EveryWriteTakesATimeToLive) {
  for (Words words : {Words{"put", "t/put", "v"},
                      {"set", "t/set", "v"},
                      {"append", "t/append", "v"},
                      {"incr", "t/incr"},
                      {"cas", "t/cas", "0", "v"}}) {
    words.insert(words.end(), {"--ttl", "1h"});
    ASSERT_EQ(Kv739(words).code, kOk) << words[0];
    EXPECT_NEAR(JsonOf({"get", words[1]}).value("ttl_ms", 0), 3'500'000,
                100'000);
  }
  EXPECT_TRUE(JsonOf({"scan", "t/put"}).contains("ttl_ms"));

  const std::string version = JsonOf({"get", "t/put"})["version"];
  EXPECT_EQ(Kv739({"ttl", "t/put", "off", "--if-version", "7"}).code, kNo);
  EXPECT_THAT(Kv739({"ttl", "t/put"}).output, MatchesRegex("5[0-9]m.*\n"));
  EXPECT_EQ(Kv739({"ttl", "t/put", "off", "--if-version", version}).code, kOk);
  EXPECT_EQ(Kv739({"ttl", "t/put"}).output, "off\n");
  EXPECT_EQ(Kv739({"--json", "get", "t/put"}).output,
            R"({"key":"t/put","found":true,"value":"v","version":")" + version +
                "\"}\n");
  EXPECT_EQ(Kv739({"ttl", "t/put", "1ms"}).code, kOk);
  EXPECT_TRUE(Eventually([] { return Kv739({"ttl", "t/put"}).code == kNo; }));
  EXPECT_THAT(Kv739({"ttl", "t/put", "1s"}).error, HasSubstr("no such key"));
}

TEST_F(CliCoordinationTest, ATransactionTakesEitherBranch) {
  const std::string text = R"({
      "if": [{"key": "x/a", "exists": false}],
      "then": [{"op": "set", "key": "x/a", "value": "1", "ttl_ms": 3600000},
               {"op": "incr", "key": "x/n", "delta": -5}],
      "else": [{"op": "get", "key": "x/a"}]})";
  const CommandResult first = Kv739({"txn"}, text);
  ASSERT_EQ(first.code, kOk) << first.error;
  EXPECT_EQ(nlohmann::json::parse(first.output)["results"][1]["value"], "-5");
  WriteFile(dir_.path() + "/txn", text);
  const CommandResult second = Kv739({"txn", dir_.path() + "/txn"});
  ASSERT_EQ(second.code, kNo) << second.error;
  nlohmann::json json = nlohmann::json::parse(second.output);
  EXPECT_EQ(json["succeeded"], false);
  EXPECT_EQ(json["results"][0]["value"], "1");
  EXPECT_TRUE(json["results"][0].contains("ttl_ms"));
}

TEST_F(CliCoordinationTest, DeletesAPrefixOfManyPages) {
  std::string keys = "key,value\nd,stays\n";
  for (int i = 0; i < 2500; ++i) absl::StrAppend(&keys, "d/", i, ",v\n");
  ASSERT_EQ(Kv739({"import", "-"}, keys).code, kOk);
  EXPECT_THAT(Kv739({"del", "--prefix", "d/"}).error, HasSubstr("2500 keys"));
  EXPECT_EQ(JsonOf({"del", "--prefix", "d/", "--yes"})["deleted"], 2500);
  EXPECT_EQ(Kv739({"scan", "d"}).output, "d\tstays\n");
}

TEST_F(CliCoordinationTest, PrintedKeysCanBePassedBack) {
  const Words keys = {"e/A\\a", "e/A\\b", "e/dé",
                      "e/d\xff"
                      "0"};
  for (const std::string& key : keys) Kv739({"set", key, key});
  std::string last;
  for (const std::string& key : keys) {
    last = Kv739({"range", "--prefix", "e/", "-k", "--limit", "1", "--escaped",
                  absl::StrCat("--after=", last)})
               .output;
    ASSERT_FALSE(last.empty());
    last.pop_back();
    EXPECT_EQ(Kv739({"--escaped", "get", last}).output, key + "\n");
  }
  EXPECT_THAT(Kv739({"--escaped", "get", "e/\\q"}).error,
              HasSubstr("unknown escape"));
}

TEST_F(CliCoordinationTest, AWatchListsFollowsAndResumes) {
  const std::string cursor = dir_.path() + "/cursor";
  Words watch = {"watch", "--prefix", "w/", "--list", "--cursor-file", cursor};
  Kv739({"set", "w/a", "\x1b[2J"});
  const Job job = Start(watch);
  ASSERT_TRUE(Shows(job.output, "synced\n"));
  Kv739({"ttl", "w/a", "1ms"});
  ASSERT_TRUE(Shows(job.output, "expired"));
  job.process->Signal(SIGINT);
  EXPECT_EQ(job.process->Wait(kPatience), kOk);
  EXPECT_EQ(ReadFile(job.output),
            "put\tw/a\t\\x1b[2J\nsynced\ntouched\tw/a\t1ms\nexpired\tw/a\n");
  EXPECT_EQ(ReadFile(job.error), "");

  Kv739({"set", "w/b", "\x7f\u009b"});
  Kv739({"del", "w/b"});
  watch.insert(watch.end(), {"--count", "1"});
  // An event that was not written is delivered again.
  Words full = Line(watch);
  full.insert(full.begin(), {"/bin/sh", "-c", "\"$@\" > /dev/full", "sh"});
  EXPECT_EQ(RunCommand(full).value().code, 6);
  watch.push_back("--json");
  EXPECT_THAT(Kv739(watch).output, HasSubstr(R"("value":"\u007f\u009b")"));
  watch.pop_back();
  EXPECT_EQ(Kv739(watch).output, "delete\tw/b\n");

  const std::string saved = ReadFile(cursor);
  const CommandResult other = Kv739({"watch", "v", "--cursor-file", cursor});
  EXPECT_EQ(other.code, kUsage);
  EXPECT_THAT(other.error, HasSubstr(cursor));
  EXPECT_EQ(ReadFile(cursor), saved);
}

TEST_F(CliCoordinationTest, AQuietWatchEndsWithItsReader) {
  Words line = Line({"watch", "quiet", "--list"});
  line.insert(line.begin(), {"/bin/sh", "-c", "\"$@\" | head -n 1", "sh"});
  const CommandResult result = RunCommand(line, kPatience).value();
  EXPECT_EQ(result.output, "synced\n");
  EXPECT_EQ(result.error, "");
}

TEST_F(CliCoordinationTest, AnInterruptedWaitDiesOfTheSignal) {
  for (const int signal : {SIGINT, SIGTERM}) {
    for (const Words& words : {Words{"watch", "never", "--list", "-n", "1"},
                               {"elect", "never", "--observe", "-n", "2"},
                               {"ping", "--requests", "1000"}}) {
      const Job job = StartInGroup(words);
      ASSERT_TRUE(Shows(words[0] == "ping" ? job.error : job.output, "\n"));
      job.process->Signal(signal);
      EXPECT_EQ(job.process->Wait(kPatience), -signal) << words[0];
    }
  }
}

TEST_F(CliCoordinationTest, TheCursorPassesOnlyEventsThatLeftThePipe) {
  const auto watch = [this](const std::string& count,
                            const std::string& reader) {
    Words line = Line({"watch", "p", "--list", "-n", count, "--cursor-file",
                       dir_.path() + "/cursor"});
    line.insert(line.begin(), {"/bin/bash", "-o", "pipefail", "-c",
                               "\"$@\" | { " + reader + "; }", "bash"});
    return RunCommand(line, kPatience).value();
  };
  EXPECT_EQ(watch("1", "read synced").code, 6);  // the count was not reached
  for (const char* value : {"1", "2", "3"}) Kv739({"set", "p", value});
  EXPECT_EQ(watch("3", "read -N 1 byte").code, kOk);
  EXPECT_EQ(watch("2", "cat").output, "put\tp\t1\nput\tp\t2\n");
  EXPECT_EQ(watch("1", "cat").output, "put\tp\t3\n");
}

TEST_F(CliCoordinationTest, AWatchOutlastsAnUnreachableCluster) {
  for (int i = 0; i < cluster().size(); ++i) cluster().Pause(i);
  const Job job =
      Start({"watch", "level", "--list", "-n", "1", "--timeout", "200"});
  EXPECT_TRUE(Shows(job.error, "; retrying"));
  for (int i = 0; i < cluster().size(); ++i) cluster().Resume(i);
  EXPECT_EQ(job.process->Wait(kPatience), kOk);
  EXPECT_EQ(ReadFile(job.output), "put\tlevel\t\n");
}

TEST_F(CliCoordinationTest, ALockPassesArgumentsInputAndStatus) {
  const CommandResult result =
      Kv739({"lock", "l/run", "--", "sh", "-c",
             "cat; echo $KV739_LOCK_KEY \"$@\"; exit 42", "sh", "[a,b]", "--",
             "--json"},
            "input\n");
  EXPECT_EQ(result.code, 42) << result.error;
  EXPECT_EQ(result.output, "input\nl/run [a,b] -- --json\n");
  EXPECT_EQ(Kv739({"lock", "l/run", "--no-wait", "--", "/none"}).code, 127);
  EXPECT_EQ(Kv739({"lock", "l/run", "--no-wait", "--", "/"}).code, 126);
  EXPECT_EQ(Kv739({"get", "l/run"}).code, kNo);
}

TEST_F(CliCoordinationTest, ALockExcludesOthersAndForwardsSignals) {
  const Job holder = Start({"lock", "l/one", "--", "sh", "-c",
                            "echo $KV739_LOCK_TOKEN; exec sleep 100"});
  ASSERT_TRUE(Shows(holder.output, "\n"));
  const std::string token = JsonOf({"get", "l/one"})["version"];
  EXPECT_EQ(ReadFile(holder.output), token + "\n");
  const Job waiter =
      Start({"lock", "l/one", "--", "printenv", "KV739_LOCK_TOKEN"});
  EXPECT_EQ(Kv739({"lock", "l/one", "--no-wait", "--", "true"}).code, kNo);
  EXPECT_EQ(Kv739({"lock", "l/one", "--wait", "200ms", "--", "true"}).code,
            kNo);
  EXPECT_EQ(ReadFile(waiter.output), "");
  holder.process->Signal(SIGTERM);
  EXPECT_EQ(holder.process->Wait(kPatience), 128 + SIGTERM);
  ASSERT_EQ(waiter.process->Wait(kPatience), kOk);
  EXPECT_GT(std::stoull(ReadFile(waiter.output)), std::stoull(token));
}

TEST_F(CliCoordinationTest, ACommandIsToldItsNamespaceAndNoSettingOfGrpc) {
  ASSERT_TRUE(Eventually([] {
    return Kv739({"namespace", "add", "ns", "--prefix", "ns/"}).code == kOk;
  }));
  const std::string given =
      Kv739({"--namespace", "ns", "lock", "l", "--", "env"}).output;
  EXPECT_THAT(given, HasSubstr("KV739_LOCK_NAMESPACE=ns\n"));
  EXPECT_EQ(absl::StrContains(given, "GRPC_VERBOSITY"),
            getenv("GRPC_VERBOSITY") != nullptr);
}

TEST_F(CliCoordinationTest, OnlyAFinishedCommandLeavesProcessesBehind) {
  const std::string script = "trap 'exit 3' INT HUP USR1; sleep 100 & echo $!";
  for (const int signal : {SIGINT, SIGHUP, SIGUSR1}) {
    const Job job =
        StartInGroup({"lock", "l/left", "--", "sh", "-c", script + "; wait"});
    ASSERT_TRUE(Shows(job.output, "\n"));
    kill(signal == SIGINT ? -job.process->pid() : job.process->pid(), signal);
    EXPECT_EQ(job.process->Wait(kPatience), 3);
    EXPECT_NE(kill(std::stoi(ReadFile(job.output)), 0), 0) << signal;
  }
  const Job job = Start({"lock", "l/left", "--", "sh", "-c", script});
  EXPECT_EQ(job.process->Wait(kPatience), kOk);
  EXPECT_EQ(kill(std::stoi(ReadFile(job.output)), SIGKILL), 0);
}

TEST_F(CliCoordinationTest, AWorkerGetsOneSigtermAndShutsDownUnderTheLock) {
  const std::string worker = dir_.path() + "/worker";
  WriteFile(worker,
            "trap 'echo term' TERM; trap 'echo saved; exit' USR1\n"
            "echo started; while :; do sleep 0.05; done\n");
  for (const bool whole_group : {false, true}) {
    const Job job = StartInGroup({"lock", "l/slow", "--ttl", "3s", "--", "sh",
                                  "-c", "sh " + worker + "; echo finished"});
    ASSERT_TRUE(Shows(job.output, "started"));
    kill(whole_group ? -job.process->pid() : job.process->pid(), SIGTERM);
    ASSERT_TRUE(Shows(job.output, "term"));
    ASSERT_TRUE(Shows(job.error, "keeping the lock l/slow"));
    // Longer than a worker gets after the loss of the lock.
    EXPECT_EQ(Kv739({"lock", "l/slow", "--wait", "1s", "--", "true"}).code,
              kNo);
    job.process->Signal(SIGUSR1);
    EXPECT_EQ(job.process->Wait(kPatience), 128 + SIGTERM);
    EXPECT_EQ(ReadFile(job.output), "started\nterm\nsaved\n");
  }
}

TEST_F(CliCoordinationTest, ALostLockStopsAllProcessesOfTheCommand) {
  const Job job = StartStubborn("l/lost");
  Kv739({"set", "l/lost", "another"});
  EXPECT_EQ(job.process->Wait(kPatience), kLockLost);
  EXPECT_TRUE(StubbornIsGone());
  EXPECT_THAT(ReadFile(job.output), HasSubstr("terminated"));
  EXPECT_THAT(ReadFile(job.error), HasSubstr("lost the lock l/lost"));
  EXPECT_EQ(Kv739({"get", "l/lost"}).output, "another\n");
}

TEST_F(CliCoordinationTest, ACommandDoesNotOutliveAKilledHolder) {
  const Job job = StartStubborn("l/killed");
  job.process->Signal(SIGKILL);
  EXPECT_TRUE(Shows(job.error, "the command was stopped"));
  EXPECT_TRUE(StubbornIsGone());
}

TEST_F(CliCoordinationTest, ACommandDoesNotOutlastASuspendedHolder) {
  const Job job = StartStubborn("l/paused");
  job.process->Pause();
  EXPECT_TRUE(Eventually([&] { return StubbornIsGone(); }));
  job.process->Signal(SIGCONT);
  EXPECT_EQ(job.process->Wait(kPatience), kLockLost);
}

TEST_F(CliCoordinationTest, AnObserverSeesEachLeader) {
  const Job observer = Start({"elect", "e", "--observe", "-n", "5"});
  ASSERT_TRUE(Shows(observer.output, "none\n"));
  const Job ann = Start({"elect", "e", "ann"});
  ASSERT_TRUE(Shows(ann.output, "elected"));
  const Job bob = Start({"elect", "e", "bob", "--", "echo", "leading"});
  EXPECT_EQ(Kv739({"get", "e"}).output, "ann\n");
  ann.process->Signal(SIGINT);
  EXPECT_EQ(ann.process->Wait(kPatience), kOk);
  EXPECT_EQ(bob.process->Wait(kPatience), kOk);
  EXPECT_EQ(ReadFile(bob.output), "leading\n");
  EXPECT_EQ(observer.process->Wait(kPatience), kOk);
  EXPECT_THAT(ReadFile(observer.output),
              MatchesRegex("none\nleader\tann\t[0-9]+\n"
                           "none\nleader\tbob\t[0-9]+\nnone\n"));
}

}  // namespace
}  // namespace kv739::test
