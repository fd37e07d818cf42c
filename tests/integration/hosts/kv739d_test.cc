// The program itself: what it answers, and its exit codes.
#include <gmock/gmock.h>
#include <grpcpp/create_channel.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "kv/cluster/cluster_file.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/integration/piped_process.h"
#include "tests/support/process/notify_socket.h"
#include "tests/unit/server/base/outer_unread_output.h"

namespace kv739::test {
namespace {

using server::Unread;
using server::UnreadOutput;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::MatchesRegex;
using ::testing::Not;

// The tests start the servers themselves, to react to their output at once.
class Kv739d : public ::testing::Test {
 protected:
  struct Result {
    int code;
    std::string said;
  };

  static Result Finish(const std::vector<std::string>& command) {
    PipedProcess process(command);
    const int code = process.Wait();
    return {code, process.said()};
  }
  static std::vector<std::string> Command(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), ServerProgram());
    return arguments;
  }
  static Result RunToEnd(const std::vector<std::string>& arguments) {
    return Finish(Command(arguments));
  }
  // Of a cluster that begins without the others.
  std::vector<std::string> LoneNode() const {
    return cluster_.ServerArguments(0, {"--new-cluster"});
  }
  std::string Path(const std::string& name) const {
    return cluster_.dir() + "/" + name;
  }

  Cluster cluster_{{.servers = 3, .extra = 1, .settings = ""}};
};

TEST_F(Kv739d, SaysWhatItIs) {
  const Result version = RunToEnd({"--version"});
  EXPECT_EQ(version.code, 0);
  EXPECT_THAT(version.said,
              MatchesRegex("kv739d [0-9.]+ \\([0-9a-z., -]+\\)\n"));
  const Result help = RunToEnd({"--help"});
  EXPECT_EQ(help.code, 0);
  EXPECT_THAT(help.said, HasSubstr("--listen HOST:PORT"));
  const Result settings = RunToEnd({"--print-settings"});
  EXPECT_EQ(settings.code, 0);
  // outer_settings_test compares this file with the defaults.
  EXPECT_EQ(settings.said, ReadFile("config/kv739d.yaml"));
}

TEST_F(Kv739d, BadArgumentsEndWithTwo) {
  Result result = RunToEnd({"--lisen", "x"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("did you mean '--listen'?"));
  EXPECT_THAT(result.said, HasSubstr("kv739d --cluster FILE"));
  EXPECT_EQ(RunToEnd({}).code, 2);

  result =
      RunToEnd({"--cluster", "/nonexistent", "--listen", "a:1", "--data", "d"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("/nonexistent"));

  WriteFile(Path("bad.conf"), "localhost:1\nlocalhost:1\nlocalhost:2\n");
  result = RunToEnd(
      {"--cluster", Path("bad.conf"), "--listen", "a:1", "--data", "d"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("bad.conf:2:"));
  result = RunToEnd({"-c", Path("bad.conf")});
  EXPECT_EQ(result.code, 2);

  for (const char* listen : {"127.0.0.1:1", "nonsense", "", ":"}) {
    result = RunToEnd({"--cluster", cluster_.config(), "--listen", listen,
                       "--data", Path("d")});
    EXPECT_EQ(result.code, 2) << listen;
    EXPECT_THAT(result.said, HasSubstr("--listen"));
  }
  result = RunToEnd({"--cluster", cluster_.config(), "--listen", "127.0.0.1:1",
                     "--data", Path("d")});
  EXPECT_THAT(result.said,
              HasSubstr(absl::StrCat("its servers are: ", cluster_.address(0),
                                     ", ", cluster_.address(1))));

  WriteFile(Path("bad.yaml"), "raft:\n  tick_mss: 5\n");
  for (std::vector<std::string> arguments :
       {cluster_.ServerArguments(0), Command({"-c", cluster_.config()}),
        Command({"--print-settings"})}) {
    arguments.insert(arguments.end(), {"--settings", Path("bad.yaml")});
    result = Finish(arguments);
    EXPECT_EQ(result.code, 2);
    EXPECT_THAT(result.said, HasSubstr("bad.yaml:2:3: unknown setting "
                                       "'raft.tick_mss'; did you mean "
                                       "'raft.tick_ms'?"));
  }

  WriteFile(Path("far.conf"), "203.0.113.1:1\n203.0.113.2:1\n203.0.113.3:1\n");
  result = RunToEnd({"-c", Path("far.conf"), "--insecure"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("no server of "));
  EXPECT_FALSE(std::filesystem::exists(Path("d"))) << "nothing was made";
}

TEST_F(Kv739d, SaysWhatCameOutOfItsFileAndWhatContradictsIt) {
  const std::string own = Path("own.yaml");
  WriteFile(own, "raft: {nodeID: 2}\npeers: [a:1, b:1, c:1]\n");
  Result result = RunToEnd({"-config", own, "-print-settings", "--insecure"});
  EXPECT_EQ(result.code, 0);
  EXPECT_THAT(result.said, HasSubstr("# This server: b:1  (" + own + ":1:8)"));
  result = RunToEnd({"-config", own, "-id", "3"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("--id: is 3, but " + own + ":1:8 sets 2"));
}

TEST_F(Kv739d, StopsInOrder) {
  PipedProcess node(LoneNode());
  ASSERT_TRUE(node.WaitUntilItSays("listening on " + cluster_.address(0)))
      << node.said();
  node.Signal(SIGTERM);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("Received SIGTERM"));
  EXPECT_THAT(node.said(), HasSubstr("stopped gracefully"));
}

TEST_F(Kv739d, StopsInOrderWhenAskedBeforeItServes) {
  PipedProcess node(LoneNode());
  ASSERT_TRUE(node.WaitUntilItSays("new data directory")) << node.said();
  node.Signal(SIGINT);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("stopped gracefully"));
}

TEST_F(Kv739d, SignalsAtOneTimeAreOne) {
  PipedProcess node(LoneNode());
  // Early in its start, so that it cannot have stopped before the second one.
  ASSERT_TRUE(node.WaitUntilItSays("new data directory")) << node.said();
  node.Signal(SIGINT);
  ASSERT_TRUE(node.WaitUntilItSays("stopping; ")) << node.said();
  node.Signal(SIGINT);
  node.Signal(SIGTERM);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_EQ(node.Count("stopping; "), 1) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("stopped gracefully"));
}

TEST_F(Kv739d, SigintOnTopOfSigtermEndsItAtOnce) {
  PipedProcess node(LoneNode());
  ASSERT_TRUE(node.WaitUntilItSays("new data directory")) << node.said();
  node.Signal(SIGSTOP);
  node.Signal(SIGTERM);
  node.Signal(SIGINT);
  node.Signal(SIGCONT);
  EXPECT_EQ(node.Wait(), 130) << node.said();
}

TEST_F(Kv739d, DirectoryInUseOrDamagedEndsWithThree) {
  const std::string identity = cluster_.data_dir(0) + "/identity";
  {
    PipedProcess node(LoneNode());
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + cluster_.address(0)))
        << node.said();
    const Result second = Finish(cluster_.ServerArguments(0));
    EXPECT_EQ(second.code, 3) << second.said;
    EXPECT_THAT(second.said,
                HasSubstr(absl::StrCat("in use by process ", node.pid())));
    node.Signal(SIGTERM);
    EXPECT_EQ(node.Wait(), 0) << node.said();
  }
  std::string text = ReadFile(identity);
  text[40] = static_cast<char>(text[40] ^ 1);
  WriteFile(identity, text);
  const Result damaged = Finish(cluster_.ServerArguments(0));
  EXPECT_EQ(damaged.code, 3) << damaged.said;
  EXPECT_THAT(damaged.said, HasSubstr("identity is corrupt"));
}

// A fourth server joins three, loses its disk, and stops when it has left.
TEST_F(Kv739d, JoinsComesBackWithoutItsDiskAndLeaves) {
  ASSERT_EQ(cluster_.Start(), absl::OkStatus());
  const std::string address = cluster_.address(3);
  const std::string data = cluster_.data_dir(3);
  const std::vector<std::string> command = cluster_.ServerArguments(3);
  // Not without saying so.
  const Result stranger = Finish(command);
  EXPECT_EQ(stranger.code, 2) << stranger.said;
  EXPECT_THAT(stranger.said, HasSubstr("--join"));
  EXPECT_FALSE(std::filesystem::exists(data));

  std::vector<std::string> join = command;
  join.insert(join.end(), {"--join", "--metrics-port",
                           absl::StrCat(cluster_.metrics_port(3)),
                           "--http-port", absl::StrCat(cluster_.http_port(3))});
  {
    PipedProcess node(join);
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();
    EXPECT_THAT(node.said(), HasSubstr("joined the cluster"));
    EXPECT_THAT(node.said(), HasSubstr(absl::StrCat("metrics on port ",
                                                    cluster_.metrics_port(3))));
    ASSERT_TRUE(node.WaitUntilItSays("new replica created")) << node.said();
    node.Signal(SIGKILL);
    EXPECT_EQ(node.Wait(), 1000 + SIGKILL);
  }
  {
    // From now on it is a server like the others.
    PipedProcess node(command);
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();
    EXPECT_THAT(node.said(), Not(HasSubstr("joining")));
    node.Signal(SIGTERM);
    EXPECT_EQ(node.Wait(), 0) << node.said();
  }
  std::filesystem::remove_all(data);
  PipedProcess node(join);
  ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();

  // Whoever is asked names the leader in the end.
  std::string leader = cluster_.address(0);
  v1::RemoveServerResponse response;
  for (int tries = 0; response.epoch() == 0 && tries < 600; ++tries) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() +
                         std::chrono::seconds(10));
    v1::RemoveServerRequest request;
    request.set_server(address);
    const auto stub = v1::Admin::NewStub(
        grpc::CreateChannel(leader, grpc::InsecureChannelCredentials()));
    const grpc::Status status =
        stub->RemoveServer(&context, request, &response);
    if (status.ok() && !response.leader().empty()) leader = response.leader();
    if (!status.ok()) usleep(100'000);  // no leader, or the group is moving
  }
  EXPECT_NE(response.epoch(), 0u);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("has left the cluster"));
  const Result again = Finish(command);
  EXPECT_EQ(again.code, 2) << again.said;
  EXPECT_THAT(again.said, HasSubstr("has left the cluster"));
}

TEST_F(Kv739d, WaitsForAClusterToJoinUntilItIsTold) {
  PipedProcess node(cluster_.ServerArguments(0, {"--join"}));
  ASSERT_TRUE(node.WaitUntilItSays("has responded yet")) << node.said();
  node.Signal(SIGINT);
  EXPECT_EQ(node.Wait(), 0) << node.said();
}

TEST_F(Kv739d, SupervisorRunsAllAndStopsThem) {
  const std::vector<std::string> command = cluster_.SupervisorArguments();
  PipedProcess supervisor(command);
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(
        supervisor.WaitUntilItSays("listening on " + cluster_.address(i)))
        << supervisor.said();
  }
  // A second one finds every directory taken.
  const Result second = Finish(command);
  EXPECT_EQ(second.code, 3) << second.said;
  supervisor.Signal(SIGTERM);
  EXPECT_EQ(supervisor.Wait(), 0) << supervisor.said();
  EXPECT_EQ(supervisor.Count("shut down gracefully"), 3) << supervisor.said();
}

TEST_F(Kv739d, ListenAutoRunsTheServersOfThisHost) {
  const std::vector<std::string> arguments = {"--cluster", cluster_.config(),
                                              "--listen",  "auto",
                                              "--data",    Path("data")};
  PipedProcess all(Command(arguments));
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(all.WaitUntilItSays("listening on " + cluster_.address(i)))
        << all.said();
  }
  all.Signal(SIGTERM);
  EXPECT_EQ(all.Wait(), 0) << all.said();
  // The data of one server is not passed over.
  const std::string one =
      absl::StrCat(Path("data"), "/",
                   absl::StrReplaceAll(cluster_.address(0), {{":", "-"}}));
  for (const auto& entry : std::filesystem::directory_iterator(one)) {
    std::filesystem::rename(entry, Path("data") / entry.path().filename());
  }
  PipedProcess again(Command(arguments));
  EXPECT_TRUE(again.WaitUntilItSays(absl::StrCat(
      "--listen ", cluster_.address(0), " --data ", Path("data"), "\n")))
      << again.said();
  EXPECT_TRUE(again.WaitUntilItSays("listening on " + cluster_.address(0)))
      << again.said();
}

TEST_F(Kv739d, SupervisorThatIsKilledLeavesNoServers) {
  PipedProcess supervisor(cluster_.SupervisorArguments());
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(
        supervisor.WaitUntilItSays("listening on " + cluster_.address(i)))
        << supervisor.said();
  }
  supervisor.Signal(SIGKILL);
  // Ends when the last server has closed its end of the pipe.
  EXPECT_EQ(supervisor.Wait(), 1000 + SIGKILL);
  EXPECT_EQ(supervisor.Count("stopped gracefully"), 3) << supervisor.said();
}

// Runs a command of a shell with the program and its arguments as "$@".
std::vector<std::string> InShell(const std::string& script,
                                 const std::vector<std::string>& command) {
  std::vector<std::string> all = {"/bin/bash", "-c", script, "bash"};
  all.insert(all.end(), command.begin(), command.end());
  return all;
}

std::shared_ptr<grpc::Channel> ConnectedChannel(const std::string& address) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 100);
  auto channel = grpc::CreateCustomChannel(
      address, grpc::InsecureChannelCredentials(), arguments);
  EXPECT_TRUE(channel->WaitForConnected(std::chrono::system_clock::now() +
                                        std::chrono::seconds(60)));
  return channel;
}

// Puts, and has the replicas compared, at whoever leads.
bool PutAndCheck(const Cluster& cluster) {
  for (int tries = 0; tries < 600; ++tries) {
    const auto channel = ConnectedChannel(cluster.address(tries % 3));
    const auto deadline =
        std::chrono::system_clock::now() + std::chrono::seconds(10);
    grpc::ClientContext put_context;
    put_context.set_deadline(deadline);
    v1::PutRequest put;
    put.set_key("k");
    v1::WriteResponse written;
    if (!v1::KeyValue::NewStub(channel)
             ->Put(&put_context, put, &written)
             .ok()) {
      usleep(100'000);  // it does not lead
      continue;
    }
    grpc::ClientContext check_context;
    check_context.set_deadline(deadline);
    v1::CheckResponse checked;
    if (v1::Admin::NewStub(channel)->Check(&check_context, {}, &checked).ok()) {
      return true;
    }
  }
  return false;
}

class UnreadLogTest : public Kv739d,
                      public testing::WithParamInterface<Unread> {};
INSTANTIATE_TEST_SUITE_P(Kinds, UnreadLogTest,
                         testing::Values(Unread::kPipe, Unread::kTerminal));

// Not one line can be written. Each comparison is a line of the leader's, from
// the thread that serves the group.
TEST_P(UnreadLogTest, AllServeAndStopAllTheSame) {
  const std::string path = Path("log");
  const UnreadOutput log(GetParam(), path);
  PipedProcess supervisor(
      InShell("exec \"$@\" 2>" + path, cluster_.SupervisorArguments()));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(PutAndCheck(cluster_));
  supervisor.Signal(SIGTERM);
  EXPECT_EQ(supervisor.Wait(), 0);
}

TEST_F(Kv739d, StandardStreamsThatAreClosedTakeNoFilesNumber) {
  PipedProcess supervisor(
      InShell("exec \"$@\" <&- >&- 2>&-", cluster_.SupervisorArguments()));
  for (int i = 0; i < 3; ++i) ConnectedChannel(cluster_.address(i));
  const std::string pid = absl::StrCat(supervisor.pid());
  std::vector<std::string> processes =
      absl::StrSplit(ReadFile("/proc/" + pid + "/task/" + pid + "/children"),
                     ' ', absl::SkipEmpty());
  EXPECT_EQ(processes.size(), 3u);
  processes.push_back(pid);
  for (const std::string& process : processes) {
    for (const char* fd : {"0", "1", "2"}) {
      EXPECT_EQ(std::filesystem::read_symlink(
                    absl::StrCat("/proc/", process, "/fd/", fd)),
                "/dev/null");
    }
  }
  supervisor.Signal(SIGTERM);
  EXPECT_EQ(supervisor.Wait(), 0);
}

// A server that starts itself afresh is run as /proc/self/exe.
TEST_F(Kv739d, KeepsItsNameWhateverItsFileIsCalled) {
  std::filesystem::create_symlink(ServerProgram(), Path("exe"));
  PipedProcess node(
      InShell("shift; exec -a /usr/bin/kv739d " + Path("exe") + " \"$@\"",
              cluster_.ServerArguments(0)));
  ASSERT_TRUE(node.WaitUntilItSays("not started yet")) << node.said();
  EXPECT_EQ(ReadFile(absl::StrCat("/proc/", node.pid(), "/comm")), "kv739d\n");
}

TEST_F(Kv739d, TakesAllTheFilesThatItMayHave) {
  PipedProcess node(InShell("ulimit -Sn 100; ulimit -Hn 1000; exec \"$@\"",
                            cluster_.ServerArguments(0)));
  ASSERT_TRUE(node.WaitUntilItSays("open file limit is only 1000,"))
      << node.said();
  EXPECT_THAT(ReadFile(absl::StrCat("/proc/", node.pid(), "/limits")),
              ContainsRegex("Max open files +1000 +1000 "));
}

// Without a word in time it would take the service for one that hangs.
TEST_F(Kv739d, TellsTheServiceManagerWhatItWaitsFor) {
  const std::string path = Path("notify");
  NotifySocket manager(path);
  PipedProcess first(InShell("NOTIFY_SOCKET=" + path + " exec \"$@\"",
                             cluster_.ServerArguments(0)));
  for (int i = 0; i < 2; ++i) {
    manager.WaitFor(
        absl::StrCat("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=waiting ", "for ",
                     cluster_.address(1), " and ", cluster_.address(2)));
  }
  const PipedProcess second(cluster_.ServerArguments(1));
  const PipedProcess third(cluster_.ServerArguments(2));
  manager.WaitFor("READY=1\nSTATUS=serving");
  first.Signal(SIGTERM);
  manager.WaitFor("STOPPING=1");
  manager.WaitFor("EXTEND_TIMEOUT_USEC=60000000\nSTATUS=stopping");
  EXPECT_EQ(first.Wait(), 0) << first.said();
}

TEST(Config, LocalConfIsFiveServersOfThisHost) {
  const auto file = kv::ReadClusterFile("config/local.conf");
  ASSERT_TRUE(file.ok()) << file.status();
  ASSERT_EQ(file->servers.size(), 5u);
  const std::string prometheus = ReadFile("config/prometheus.yml");
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(file->servers[i].address.ToString(),
              absl::StrCat("localhost:", 50051 + i));
    EXPECT_THAT(prometheus,
                HasSubstr(absl::StrCat(
                    "- localhost:", file->servers[i].metrics_port, "\n")));
  }
}

}  // namespace
}  // namespace kv739::test
