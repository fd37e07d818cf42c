// The supervisor with shell scripts in the place of servers, each supervisor
// in a process of its own.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "server/os/local_address.h"
#include "server/os/service_manager.h"
#include "server/os/stop_signals.h"
#include "server/supervisor/host_launch.h"
#include "server/supervisor/supervisor.h"
#include "tests/support/process/notify_socket.h"
#include "tests/unit/server/outer_temp_dir.h"
#include "tests/unit/server/supervisor/outer_supervisor_fixture.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

TEST_F(SupervisorTest, StopsAllInOrderOnEitherSignal) {
  for (const int signal : {SIGTERM, SIGINT}) {
    said_.clear();
    Start({Script("one", kGood), Script("two", kGood)});
    WaitUntilSaid("one is up\n");
    WaitUntilSaid("two is up\n");
    ASSERT_EQ(kill(pid_, signal), 0);
    EXPECT_EQ(Wait(), 0);
    EXPECT_THAT(said_, HasSubstr("one stops\n"));
    EXPECT_THAT(said_, HasSubstr("two stops\n"));
    EXPECT_THAT(said_, HasSubstr("Server two (process "));
    fclose(output_);
    output_ = nullptr;
  }
}

TEST_F(SupervisorTest, SecondCtrlCKills) {
  Start({Script("one", kStubborn), Script("two", kGood)});
  WaitUntilSaid("one is up\n");
  WaitUntilSaid("two is up\n");
  ASSERT_EQ(kill(pid_, SIGTERM), 0);
  WaitUntilSaid("one will not\n");
  ASSERT_EQ(kill(pid_, SIGTERM), 0);
  ASSERT_EQ(kill(pid_, SIGINT), 0);
  EXPECT_EQ(Wait(), 130);
  EXPECT_THAT(said_, HasSubstr("was killed by signal 9"));
}

// GNU timeout signals the process and its group; scripts hand on what the
// terminal has sent to all.
TEST_F(SupervisorTest, SignalsAtOneTimeAreOne) {
  for (const int signal : {SIGTERM, SIGINT}) {
    said_.clear();
    Start({Script("one", kGood), Script("two", kGood)});
    WaitUntilSaid("one is up\n");
    WaitUntilSaid("two is up\n");
    ASSERT_EQ(kill(pid_, signal), 0);
    WaitUntilSaid("Stopping 2 servers");
    ASSERT_EQ(kill(pid_, signal), 0);
    EXPECT_EQ(Wait(), 0) << said_;
    EXPECT_THAT(said_, HasSubstr("one stops\n"));
    EXPECT_THAT(said_, HasSubstr("two stops\n"));
    fclose(output_);
    output_ = nullptr;
  }
}

class FakeClock : public Clock {
 public:
  uint64_t MonotonicNanos() const override { return now; }
  uint64_t WallMillis() const override { return 0; }
  uint64_t now = 1;
};

TEST(StopSignals, OnlyAnotherCtrlCHardensAStop) {
  using Meaning = StopSignals::Meaning;
  FakeClock clock;
  StopSignals signals(&clock);
  EXPECT_FALSE(signals.stopping());
  EXPECT_EQ(signals.Take(SIGINT), Meaning::kStop);
  EXPECT_TRUE(signals.stopping());
  clock.now += StopSignals::kOneNanos - 1;
  EXPECT_EQ(signals.Take(SIGINT), Meaning::kStopping);
  EXPECT_EQ(signals.Take(SIGTERM), Meaning::kStopping);
  clock.now += 1;
  EXPECT_EQ(signals.Take(SIGTERM), Meaning::kStopping);
  EXPECT_EQ(signals.Take(SIGINT), Meaning::kEndAtOnce);
}

TEST(StopSignals, CtrlCHardensAStopThatSigtermBegan) {
  using Meaning = StopSignals::Meaning;
  FakeClock clock;
  StopSignals signals(&clock);
  EXPECT_EQ(signals.Take(SIGTERM), Meaning::kStop);
  EXPECT_EQ(signals.Take(SIGTERM), Meaning::kStopping);
  clock.now += 1000 * StopSignals::kOneNanos;
  EXPECT_EQ(signals.Take(SIGTERM), Meaning::kStopping);
  EXPECT_EQ(signals.Take(SIGINT), Meaning::kEndAtOnce);
}

// Servers that told it, too, would be taken for the service.
TEST_F(SupervisorTest, AloneTellsTheServiceManager) {
  const OuterTempDir temp;
  test::NotifySocket manager(temp.Sub("notify"));
  setenv("NOTIFY_SOCKET", temp.Sub("notify").c_str(), 1);
  // It is ready only after it has asked for more time.
  Start({{"one",
          {"/usr/bin/python3", "-c",
           "import os, signal, socket, sys\n"
           "signal.signal(signal.SIGTERM, lambda *_: sys.exit())\n"
           "out = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)\n"
           "for state in b'EXTEND_TIMEOUT_USEC=7', b'READY=1\\nSTATUS=own':\n"
           "    out.sendto(state, '\\0' + os.environ['NOTIFY_SOCKET'][1:])\n"
           "signal.pause()"}}});
  unsetenv("NOTIFY_SOCKET");
  manager.WaitFor("EXTEND_TIMEOUT_USEC=7");
  manager.WaitFor("READY=1\nSTATUS=started 1 server");
  ASSERT_EQ(kill(pid_, SIGTERM), 0);
  manager.WaitFor("STOPPING=1");
  EXPECT_EQ(Wait(), 0) << said_;
}

TEST_F(SupervisorTest, NamesTheDeadAndGoesOnWithTheOthers) {
  const OuterTempDir temp;
  Start({Script("one", kGood), Script("two", kFails, temp.Sub("go")),
         Script("three", kGood)});
  WaitUntilSaid("one is up\n");
  WaitUntilSaid("two is up\n");
  WaitUntilSaid("three is up\n");
  WriteText(temp.Sub("go"), "");
  WaitUntilSaid(
      "exited with status 3 (data directory in use or corrupt); it will not be "
      "restarted (2 of 3 still running)\n");
  EXPECT_THAT(said_, HasSubstr("Server two (process "));
  ASSERT_EQ(kill(pid_, SIGTERM), 0);
  EXPECT_EQ(Wait(), 0) << said_;
  EXPECT_THAT(said_, HasSubstr("one stops\n"));
  EXPECT_THAT(said_, HasSubstr("three stops\n"));
}

TEST_F(SupervisorTest, EndsWhenAllHaveEnded) {
  struct {
    const char* first;
    const char* second;
    int code;
  } const cases[] = {{"exit 3", "exit 3", 3},   {"exit 2", "exit 2", 2},
                     {"exit 0", "exit 0", 0},   {"exit 0", "exit 3", 1},
                     {"exit 77", "exit 77", 1}, {"kill -9 $$", "exit 0", 1}};
  for (const auto& c : cases) {
    Start({Script("one", c.first), Script("two", c.second)});
    EXPECT_EQ(Wait(), c.code) << c.first << ", " << c.second;
    fclose(output_);
    output_ = nullptr;
  }
  Start({{"gone", {"/nonexistent/kv739d"}}});
  EXPECT_EQ(Wait(), 1);
  EXPECT_THAT(said_, HasSubstr("could not be executed"));
}

TEST_F(SupervisorTest, KilledItLeavesNobodyBehind) {
  Start({Script("one", kGood), Script("two", kGood)});
  WaitUntilSaid("one is up\n");
  WaitUntilSaid("two is up\n");
  ASSERT_EQ(kill(pid_, SIGKILL), 0);
  int status = 0;
  ASSERT_EQ(waitpid(pid_, &status, 0), pid_);
  pid_ = 0;
  // The pipe ends only when nobody has it any more.
  while (ReadLine()) {
  }
  EXPECT_THAT(said_, HasSubstr("one stops\n"));
  EXPECT_THAT(said_, HasSubstr("two stops\n"));
}

// Ctrl-C in a terminal goes to the whole process group of the supervisor; a
// server that got it as well would take the supervisor's SIGTERM for a second
// signal.
TEST_F(SupervisorTest, ServersAreOutsideOfItsProcessGroup) {
  Start({Script("one", "echo group $(ps -o pgid= -p $$) $$ end")});
  EXPECT_EQ(Wait(), 0);
  int group = 0;
  int pid = 0;
  const size_t at = said_.find("\ngroup ");
  ASSERT_NE(at, std::string::npos) << said_;
  ASSERT_EQ(sscanf(said_.c_str() + at, "\ngroup %d %d", &group, &pid), 2);
  EXPECT_EQ(group, pid);
  EXPECT_NE(group, getpgrp());
}

absl::StatusOr<std::vector<SupervisedServer>> ServersOfThisHost(
    const kv::ClusterFile& cluster, const std::string& cluster_path,
    const std::string& data_root, const std::string& settings,
    const std::string& program) {
  CommandLine line;
  line.action = CommandLine::Action::kRunSupervisor;
  line.cluster = cluster_path;
  line.data_root = data_root;
  line.settings = settings;
  Configuration found;
  found.cluster = cluster;
  const auto config = HostSupervisor({program}, line, found);
  if (!config.ok()) return config.status();
  return config->servers;
}

TEST(ServersOfThisHost, AreThoseWithAnAddressHere) {
  const auto cluster = kv::ParseClusterFile(
      "localhost:7001\n203.0.113.1:7002\n127.0.0.5:7003\n[::1]:7004\n"
      "203.0.113.9:7005\n",
      "c");
  ASSERT_TRUE(cluster.ok()) << cluster.status();
  auto servers = ServersOfThisHost(*cluster, "c", "root", "", "/bin/kv739d");
  ASSERT_TRUE(servers.ok()) << servers.status();
  ASSERT_EQ(servers->size(), 3u);
  EXPECT_THAT((*servers)[0].command,
              ElementsAre("/bin/kv739d", "--cluster", "c", "--listen",
                          "localhost:7001", "--data", "root/localhost-7001"));
  EXPECT_EQ((*servers)[1].address, "127.0.0.5:7003");
  EXPECT_EQ((*servers)[2].address, "[::1]:7004");
  EXPECT_EQ((*servers)[2].command[6], "root/__1-7004");
  servers = ServersOfThisHost(*cluster, "c", "root", "s.yaml", "/bin/kv739d");
  EXPECT_EQ((*servers)[0].command[8], "s.yaml");

  const auto elsewhere = kv::ParseClusterFile(
      "203.0.113.1:7001\n203.0.113.2:7001\n203.0.113.3:7001\n", "c");
  ASSERT_TRUE(elsewhere.ok()) << elsewhere.status();
  servers = ServersOfThisHost(*elsewhere, "c", "root", "", "p");
  EXPECT_EQ(servers.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(servers.status().message()),
              HasSubstr("203.0.113.1:7001, 203.0.113.2:7001"));
}

TEST(LocalAddress, KnowsThisHost) {
  for (const char* host :
       {"localhost", "LOCALHOST", "127.0.0.1", "127.9.9.9"}) {
    EXPECT_TRUE(IsLocalHost(host)) << host;
  }
  for (const char* host : {"203.0.113.1", "203.0.113.9", ""}) {
    EXPECT_FALSE(IsLocalHost(host)) << host;
  }
}

TEST(ServiceManager, IsToldOnItsSocket) {
  unsetenv("NOTIFY_SOCKET");
  EXPECT_TRUE(TellServiceManager("READY=1"));  // nobody asked
  const OuterTempDir temp;
  const std::string path = temp.Sub("notify");
  setenv("NOTIFY_SOCKET", path.c_str(), 1);
  EXPECT_FALSE(TellServiceManager("READY=1"));  // nobody there
  for (const bool abstract : {false, true}) {
    const std::string name =
        abstract ? absl::StrCat("@kv739-test-", getpid()) : path;
    const int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    sockaddr_un address = {};
    address.sun_family = AF_UNIX;
    memcpy(address.sun_path, name.data(), name.size());
    if (abstract) address.sun_path[0] = '\0';
    ASSERT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address),
                   offsetof(sockaddr_un, sun_path) + name.size()),
              0);
    setenv("NOTIFY_SOCKET", name.c_str(), 1);
    EXPECT_TRUE(TellServiceManager("READY=1"));
    char text[32] = {};
    EXPECT_EQ(recv(fd, text, sizeof(text), 0), 7);
    EXPECT_STREQ(text, "READY=1");
    close(fd);
  }
  unsetenv("NOTIFY_SOCKET");
}

}  // namespace
}  // namespace kv739::server
