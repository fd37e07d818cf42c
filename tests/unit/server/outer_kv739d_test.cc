// The program itself: what it answers, and its exit codes.
#include <gmock/gmock.h>
#include <grpcpp/create_channel.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <filesystem>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "kv/cluster/cluster_file.h"
#include "kv739/v1/admin.grpc.pb.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "server/config/settings.h"
#include "tests/support/notify_socket.h"
#include "tests/unit/server/base/outer_unread_output.h"
#include "tests/unit/server/outer_process.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::MatchesRegex;
using ::testing::Not;

struct Result {
  int code;
  std::string said;
};

Result RunToEnd(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), KV739D);
  Process process(arguments);
  const int code = process.Wait();
  return {code, process.said()};
}

// Ports that were free a moment ago, all different.
std::vector<int> FreePorts(size_t count) {
  std::vector<int> fds;
  std::vector<int> ports;
  while (ports.size() < count) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof(address);
    EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), size), 0);
    EXPECT_EQ(getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size), 0);
    fds.push_back(fd);
    ports.push_back(ntohs(address.sin_port));
  }
  for (const int fd : fds) close(fd);
  return ports;
}

// A cluster file of three servers on free ports.
class Cluster {
 public:
  Cluster() {
    const std::vector<int> ports = FreePorts(9);
    std::string text;
    for (int i = 0; i < 3; ++i) {
      addresses_.push_back(absl::StrCat("127.0.0.1:", ports[3 * i]));
      absl::StrAppend(&text, addresses_[i], " metrics=", ports[3 * i + 1],
                      " http=", ports[3 * i + 2], "\n");
    }
    WriteText(file(), text);
  }
  std::string file() const { return temp_.Sub("cluster.conf"); }
  std::string root() const { return temp_.Sub("data"); }
  const std::string& address(int i) const { return addresses_[i]; }
  std::vector<std::string> Node(int i) const {
    return {"--cluster", file(),   "--listen",
            address(i),  "--data", absl::StrCat(root(), "/", i)};
  }
  // Of a cluster that begins without the others.
  std::vector<std::string> LoneNode(int i) const {
    std::vector<std::string> arguments = Node(i);
    arguments.push_back("--new-cluster");
    return arguments;
  }
  const OuterTempDir& temp() const { return temp_; }

 private:
  OuterTempDir temp_;
  std::vector<std::string> addresses_;
};

std::vector<std::string> Command(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), KV739D);
  return arguments;
}

TEST(Kv739d, SaysWhatItIs) {
  const Result version = RunToEnd({"--version"});
  EXPECT_EQ(version.code, 0);
  EXPECT_THAT(version.said, MatchesRegex("kv739d [0-9.]+ \\([0-9a-z-]+\\)\n"));
  const Result help = RunToEnd({"--help"});
  EXPECT_EQ(help.code, 0);
  EXPECT_THAT(help.said, HasSubstr("--listen HOST:PORT"));
  const Result settings = RunToEnd({"--print-settings"});
  EXPECT_EQ(settings.code, 0);
  EXPECT_EQ(settings.said, Settings().ToYaml());
}

TEST(Kv739d, BadArgumentsEndWithTwo) {
  const Cluster cluster;
  const OuterTempDir temp;
  Result result = RunToEnd({"--lisen", "x"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("did you mean '--listen'?"));
  EXPECT_THAT(result.said, HasSubstr("kv739d --cluster FILE"));
  EXPECT_EQ(RunToEnd({}).code, 2);

  result =
      RunToEnd({"--cluster", "/nonexistent", "--listen", "a:1", "--data", "d"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("/nonexistent"));

  WriteText(temp.Sub("bad.conf"), "localhost:1\nlocalhost:1\nlocalhost:2\n");
  result = RunToEnd(
      {"--cluster", temp.Sub("bad.conf"), "--listen", "a:1", "--data", "d"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("bad.conf:2:"));
  result = RunToEnd({"-c", temp.Sub("bad.conf")});
  EXPECT_EQ(result.code, 2);

  for (const char* listen : {"127.0.0.1:1", "nonsense", "", ":"}) {
    result = RunToEnd({"--cluster", cluster.file(), "--listen", listen,
                       "--data", temp.Sub("d")});
    EXPECT_EQ(result.code, 2) << listen;
    EXPECT_THAT(result.said, HasSubstr("--listen"));
  }
  result = RunToEnd({"--cluster", cluster.file(), "--listen", "127.0.0.1:1",
                     "--data", temp.Sub("d")});
  EXPECT_THAT(result.said,
              HasSubstr(absl::StrCat("its servers are: ", cluster.address(0),
                                     ", ", cluster.address(1))));

  WriteText(temp.Sub("bad.yaml"), "raft:\n  tick_mss: 5\n");
  for (std::vector<std::string> arguments :
       {cluster.Node(0), {"-c", cluster.file()}, {"--print-settings"}}) {
    arguments.insert(arguments.end(), {"--settings", temp.Sub("bad.yaml")});
    result = RunToEnd(arguments);
    EXPECT_EQ(result.code, 2);
    EXPECT_THAT(result.said, HasSubstr("bad.yaml:2:3: unknown setting "
                                       "'raft.tick_mss'; did you mean "
                                       "'raft.tick_ms'?"));
  }

  WriteText(temp.Sub("far.conf"),
            "203.0.113.1:1\n203.0.113.2:1\n203.0.113.3:1\n");
  result = RunToEnd({"-c", temp.Sub("far.conf")});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("no server of "));
  EXPECT_FALSE(std::filesystem::exists(temp.Sub("d"))) << "nothing was made";
}

TEST(Kv739d, SaysWhatCameOutOfItsFileAndWhatContradictsIt) {
  const OuterTempDir temp;
  const std::string own = temp.Sub("own.yaml");
  WriteText(own, "raft: {nodeID: 2}\npeers: [a:1, b:1, c:1]\n");
  Result result = RunToEnd({"-config", own, "-print-settings"});
  EXPECT_EQ(result.code, 0);
  EXPECT_THAT(result.said, HasSubstr("# This server: b:1  (" + own + ":1:8)"));
  result = RunToEnd({"-config", own, "-id", "3"});
  EXPECT_EQ(result.code, 2);
  EXPECT_THAT(result.said, HasSubstr("--id: is 3, but " + own + ":1:8 sets 2"));
}

TEST(Kv739d, StopsInOrder) {
  const Cluster cluster;
  Process node(Command(cluster.LoneNode(0)));
  ASSERT_TRUE(node.WaitUntilItSays("listening on " + cluster.address(0)))
      << node.said();
  node.Signal(SIGTERM);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("Received SIGTERM"));
  EXPECT_THAT(node.said(), HasSubstr("stopped gracefully"));
}

TEST(Kv739d, StopsInOrderWhenAskedBeforeItServes) {
  const Cluster cluster;
  Process node(Command(cluster.LoneNode(0)));
  ASSERT_TRUE(node.WaitUntilItSays("new data directory")) << node.said();
  node.Signal(SIGINT);
  EXPECT_EQ(node.Wait(), 0) << node.said();
  EXPECT_THAT(node.said(), HasSubstr("stopped gracefully"));
}

TEST(Kv739d, SignalsAtOneTimeAreOne) {
  const Cluster cluster;
  Process node(Command(cluster.LoneNode(0)));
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

TEST(Kv739d, SigintOnTopOfSigtermEndsItAtOnce) {
  const Cluster cluster;
  Process node(Command(cluster.LoneNode(0)));
  ASSERT_TRUE(node.WaitUntilItSays("new data directory")) << node.said();
  node.Signal(SIGSTOP);
  node.Signal(SIGTERM);
  node.Signal(SIGINT);
  node.Signal(SIGCONT);
  EXPECT_EQ(node.Wait(), 130) << node.said();
}

TEST(Kv739d, DirectoryInUseOrDamagedEndsWithThree) {
  const Cluster cluster;
  const std::string identity = absl::StrCat(cluster.root(), "/0/identity");
  {
    Process node(Command(cluster.LoneNode(0)));
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + cluster.address(0)))
        << node.said();
    const Result second = RunToEnd(cluster.Node(0));
    EXPECT_EQ(second.code, 3) << second.said;
    EXPECT_THAT(second.said,
                HasSubstr(absl::StrCat("in use by process ", node.pid())));
    node.Signal(SIGTERM);
    EXPECT_EQ(node.Wait(), 0) << node.said();
  }
  std::string text = ReadText(identity);
  text[40] = static_cast<char>(text[40] ^ 1);
  WriteText(identity, text);
  const Result damaged = RunToEnd(cluster.Node(0));
  EXPECT_EQ(damaged.code, 3) << damaged.said;
  EXPECT_THAT(damaged.said, HasSubstr("identity is corrupt"));
}

// A fourth server joins three, loses its disk, and stops when it has left.
TEST(Kv739d, JoinsComesBackWithoutItsDiskAndLeaves) {
  const Cluster cluster;
  std::vector<std::unique_ptr<Process>> nodes;
  for (int i = 0; i < 3; ++i) {
    nodes.push_back(std::make_unique<Process>(Command(cluster.Node(i))));
  }
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(nodes[i]->WaitUntilItSays("listening on " + cluster.address(i)))
        << nodes[i]->said();
  }
  const std::vector<int> ports = FreePorts(3);
  const std::string address = absl::StrCat("127.0.0.1:", ports[0]);
  const std::string data = cluster.temp().Sub("fourth");
  std::vector<std::string> command = Command(
      {"--cluster", cluster.file(), "--listen", address, "--data", data});
  // Not without saying so.
  const Result stranger = RunToEnd({command.begin() + 1, command.end()});
  EXPECT_EQ(stranger.code, 2) << stranger.said;
  EXPECT_THAT(stranger.said, HasSubstr("--join"));
  EXPECT_FALSE(std::filesystem::exists(data));

  std::vector<std::string> join = command;
  join.insert(join.end(), {"--join", "--metrics-port", absl::StrCat(ports[1]),
                           "--http-port", absl::StrCat(ports[2])});
  {
    Process node(join);
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();
    EXPECT_THAT(node.said(), HasSubstr("joined the cluster"));
    EXPECT_THAT(node.said(),
                HasSubstr(absl::StrCat("metrics on port ", ports[1])));
    ASSERT_TRUE(node.WaitUntilItSays("new replica created")) << node.said();
    node.Signal(SIGKILL);
    EXPECT_EQ(node.Wait(), 1000 + SIGKILL);
  }
  {
    // From now on it is a server like the others.
    Process node(command);
    ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();
    EXPECT_THAT(node.said(), Not(HasSubstr("joining")));
    node.Signal(SIGTERM);
    EXPECT_EQ(node.Wait(), 0) << node.said();
  }
  std::filesystem::remove_all(data);
  Process node(join);
  ASSERT_TRUE(node.WaitUntilItSays("listening on " + address)) << node.said();

  // Whoever is asked names the leader in the end.
  std::string leader = cluster.address(0);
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
  const Result again = RunToEnd({command.begin() + 1, command.end()});
  EXPECT_EQ(again.code, 2) << again.said;
  EXPECT_THAT(again.said, HasSubstr("has left the cluster"));
}

TEST(Kv739d, WaitsForAClusterToJoinUntilItIsTold) {
  const Cluster cluster;
  std::vector<std::string> arguments = cluster.Node(0);
  arguments.push_back("--join");
  Process node(Command(arguments));
  ASSERT_TRUE(node.WaitUntilItSays("has responded yet")) << node.said();
  node.Signal(SIGINT);
  EXPECT_EQ(node.Wait(), 0) << node.said();
}

TEST(Kv739d, SupervisorRunsAllAndStopsThem) {
  const Cluster cluster;
  const std::vector<std::string> command =
      Command({"-c", cluster.file(), "--data-root", cluster.root()});
  Process supervisor(command);
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(
        supervisor.WaitUntilItSays("listening on " + cluster.address(i)))
        << supervisor.said();
  }
  // A second one finds every directory taken.
  const Result second =
      RunToEnd({"-c", cluster.file(), "--data-root", cluster.root()});
  EXPECT_EQ(second.code, 3) << second.said;
  supervisor.Signal(SIGTERM);
  EXPECT_EQ(supervisor.Wait(), 0) << supervisor.said();
  EXPECT_EQ(supervisor.Count("shut down gracefully"), 3) << supervisor.said();
}

TEST(Kv739d, ListenAutoRunsTheServersOfThisHost) {
  const Cluster cluster;
  const std::vector<std::string> arguments = {"--cluster", cluster.file(),
                                              "--listen",  "auto",
                                              "--data",    cluster.root()};
  Process all(Command(arguments));
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(all.WaitUntilItSays("listening on " + cluster.address(i)))
        << all.said();
  }
  all.Signal(SIGTERM);
  EXPECT_EQ(all.Wait(), 0) << all.said();
  // The data of one server is not passed over.
  const std::string one =
      absl::StrCat(cluster.root(), "/",
                   absl::StrReplaceAll(cluster.address(0), {{":", "-"}}));
  std::filesystem::rename(one + "/identity", cluster.root() + "/identity");
  const Result refused = RunToEnd(arguments);
  EXPECT_EQ(refused.code, 2) << refused.said;
  EXPECT_THAT(refused.said, HasSubstr("is the data directory of one of them"));
}

TEST(Kv739d, SupervisorThatIsKilledLeavesNoServers) {
  const Cluster cluster;
  Process supervisor(
      Command({"-c", cluster.file(), "--data-root", cluster.root()}));
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(
        supervisor.WaitUntilItSays("listening on " + cluster.address(i)))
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

std::shared_ptr<grpc::Channel> Connect(const std::string& address) {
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
    const auto channel = Connect(cluster.address(tries % 3));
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

class UnreadLogTest : public testing::TestWithParam<Unread> {};
INSTANTIATE_TEST_SUITE_P(Kinds, UnreadLogTest,
                         testing::Values(Unread::kPipe, Unread::kTerminal));

// Not one line can be written. Each comparison is a line of the leader's, from
// the thread that serves the group.
TEST_P(UnreadLogTest, AllServeAndStopAllTheSame) {
  const Cluster cluster;
  const std::string path = cluster.temp().Sub("log");
  const UnreadOutput log(GetParam(), path);
  Process supervisor(
      InShell("exec \"$@\" 2>" + path,
              Command({"-c", cluster.file(), "--data-root", cluster.root()})));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(PutAndCheck(cluster));
  supervisor.Signal(SIGTERM);
  EXPECT_EQ(supervisor.Wait(), 0);
}

TEST(Kv739d, StandardStreamsThatAreClosedTakeNoFilesNumber) {
  const Cluster cluster;
  Process supervisor(
      InShell("exec \"$@\" <&- >&- 2>&-",
              Command({"-c", cluster.file(), "--data-root", cluster.root()})));
  for (int i = 0; i < 3; ++i) Connect(cluster.address(i));
  const std::string pid = absl::StrCat(supervisor.pid());
  std::vector<std::string> processes =
      absl::StrSplit(ReadText("/proc/" + pid + "/task/" + pid + "/children"),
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
TEST(Kv739d, KeepsItsNameWhateverItsFileIsCalled) {
  const Cluster cluster;
  std::filesystem::create_symlink(KV739D, cluster.temp().Sub("exe"));
  Process node(InShell(
      "exec -a /usr/bin/kv739d " + cluster.temp().Sub("exe") + " \"$@\"",
      cluster.Node(0)));
  ASSERT_TRUE(node.WaitUntilItSays("not started yet")) << node.said();
  EXPECT_EQ(ReadText(absl::StrCat("/proc/", node.pid(), "/comm")), "kv739d\n");
}

TEST(Kv739d, TakesAllTheFilesThatItMayHave) {
  const Cluster cluster;
  Process node(InShell("ulimit -Sn 100; ulimit -Hn 1000; exec \"$@\"",
                       Command(cluster.Node(0))));
  ASSERT_TRUE(node.WaitUntilItSays("open file limit is only 1000,"))
      << node.said();
  EXPECT_THAT(ReadText(absl::StrCat("/proc/", node.pid(), "/limits")),
              ContainsRegex("Max open files +1000 +1000 "));
}

// Without a word in time it would take the service for one that hangs.
TEST(Kv739d, TellsTheServiceManagerWhatItWaitsFor) {
  const Cluster cluster;
  const std::string path = cluster.temp().Sub("notify");
  test::NotifySocket manager(path);
  Process first(InShell("NOTIFY_SOCKET=" + path + " exec \"$@\"",
                        Command(cluster.Node(0))));
  for (int i = 0; i < 2; ++i) {
    manager.WaitFor(
        absl::StrCat("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=waiting ", "for ",
                     cluster.address(1), " and ", cluster.address(2)));
  }
  const Process second(Command(cluster.Node(1)));
  const Process third(Command(cluster.Node(2)));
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
  const std::string prometheus = ReadText("config/prometheus.yml");
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(file->servers[i].address.ToString(),
              absl::StrCat("localhost:", 50051 + i));
    EXPECT_THAT(prometheus,
                HasSubstr(absl::StrCat(
                    "- localhost:", file->servers[i].metrics_port, "\n")));
  }
}

}  // namespace
}  // namespace kv739::server
