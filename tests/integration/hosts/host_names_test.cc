// Servers known by the names of their hosts, each on a host of its own, for
// which its own name means another address than for the others.
#include <sys/mount.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/fault/network.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/private_world.h"

namespace kv739::test {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

constexpr int kServers = 3;

class HostNamesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    absl::Status world = EnterPrivateWorld(true);
    if (!world.ok()) GTEST_SKIP() << world.message();
    auto network = Network::Create(kServers);
    if (!network.ok()) GTEST_SKIP() << network.status().message();
    network_ = *std::move(network);
    // What others know; of this program's host and its commands'.
    WriteHosts("hosts", -1, "");
    ASSERT_EQ(
        mount(Path("hosts").c_str(), "/etc/hosts", nullptr, MS_BIND, nullptr),
        0);
    // DNS is down: nothing listens there in this private network.
    WriteFile(Path("resolv"), "nameserver 127.0.0.1\n");
    ASSERT_EQ(mount(Path("resolv").c_str(), "/etc/resolv.conf", nullptr,
                    MS_BIND, nullptr),
              0);
  }
  void TearDown() override {
    if (network_ == nullptr) return;
    umount2("/etc/hosts", MNT_DETACH);
    umount2("/etc/resolv.conf", MNT_DETACH);
  }

  std::string Path(const std::string& name) const {
    return absl::StrCat(dir_.path(), "/", name);
  }
  // As on host `own`, whose name has this address there; -1: on none of them.
  void WriteHosts(const std::string& name, int own,
                  const std::string& own_address) {
    std::string text = "127.0.0.1 localhost\n";
    for (int i = 0; i < kServers; ++i) {
      absl::StrAppend(&text, i == own ? own_address : Network::Host(i), " db",
                      i, "\n");
    }
    WriteFile(Path(name), text);
  }
  // On its own host, the name of each server has this address.
  void PlaceOnOwnHosts(const std::string& own_address) {
    ClusterOptions options{.servers = kServers, .failed = ProgramFailed};
    for (int i = 0; i < kServers; ++i) {
      const std::string hosts = absl::StrCat("hosts", i);
      WriteHosts(hosts, i, own_address);
      options.places[i] = {
          .host = absl::StrCat("db", i),
          .network = network_->Namespace(i),
          .attributes = "",
          .wrapper = {"/usr/bin/unshare", "-m", "/bin/sh", "-c",
                      "mount --bind \"$0\" /etc/hosts && exec \"$@\"",
                      Path(hosts)}};
    }
    cluster_ = std::make_unique<Cluster>(std::move(options));
    const CommandResult made =
        Kv739({"cert", "cluster", cluster_->dir() + "/cluster.pem"});
    ASSERT_EQ(made.code, 0) << made.output;
  }
  void StartServer(int i, const std::vector<std::string>& more = {}) {
    ASSERT_EQ(cluster_->LaunchWith(i, more), absl::OkStatus());
  }
  // Code and output of `kv739 -c FILE` with these words; on the host of server
  // `where`, or on one of its own.
  CommandResult Kv739(std::vector<std::string> words, int where = -1) {
    words.insert(words.begin(), {CommandProgram(), "-c", cluster_->config()});
    return RunAt(std::move(words), where);
  }
  // The body, a blank and the status; 000 when there is no connection.
  std::string Curl(std::vector<std::string> words, int where = -1) {
    words.insert(words.begin(), {"/usr/bin/env", "curl", "-s", "--noproxy", "*",
                                 "-w", " %{http_code}"});
    return RunAt(std::move(words), where).output;
  }
  CommandResult RunAt(std::vector<std::string> words, int where) {
    ProcessOptions options;
    options.arguments = std::move(words);
    const std::string output = Path(absl::StrCat("output", ++commands_));
    options.error = options.output = output;
    if (where >= 0) options.network = network_->Namespace(where);
    auto command = Process::Start(options);
    if (!command.ok()) return {-1, "", command.status().ToString()};
    const int code = (*command)->Wait(kPatience).value_or(-1);
    return {code, ReadFile(output), ""};
  }

  TempDir dir_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Cluster> cluster_;
  int commands_ = 0;
};

// As Debian writes /etc/hosts.
TEST_F(HostNamesTest, ServersFindEachOtherAndTheirOwnerMayStopThem) {
  PlaceOnOwnHosts("127.0.1.1");
  for (int i = 0; i < kServers; ++i) StartServer(i);
  CommandResult result = Kv739({"status", "--wait"});
  ASSERT_EQ(result.code, 0) << result.output;
  EXPECT_EQ(Kv739({"put", "a", "b"}).code, 0);
  EXPECT_THAT(Kv739({"get", "a"}).output, HasSubstr("b"));

  // Admin calls over HTTP, wherever the leader is.
  result = Kv739({"--json", "token", "add", "op", "--role", "admin",
                  "--write-ca", Path("ca.crt")});
  ASSERT_EQ(result.code, 0) << result.output;
  const std::string token = nlohmann::json::parse(result.output)["token"];
  for (int i = 0; i < kServers; ++i) {
    const std::string url = absl::StrCat("https://db", i, ":8080/v1/check");
    EXPECT_THAT(Curl({"--cacert", Path("ca.crt"), "--retry", "5", "--fail",
                      "--retry-all-errors", "--oauth2-bearer", token, url}),
                HasSubstr("\"ok\":true"));
    EXPECT_THAT(Curl({"--cacert", Path("ca.crt"), url}, i), EndsWith(" 401"));
  }

  result = Kv739({"server", "stop", cluster_->address(0)});
  EXPECT_EQ(result.code, 0) << result.output;
  EXPECT_EQ(cluster_->WaitExit(0), 0);
}

TEST_F(HostNamesTest, ALocalhostClusterGivesNoKeysToTheNetwork) {
  const Place place{
      .host = "localhost", .network = network_->Namespace(0), .attributes = ""};
  cluster_ = std::make_unique<Cluster>(
      ClusterOptions{.servers = kServers,
                     .places = {{0, place}, {1, place}, {2, place}},
                     .failed = ProgramFailed});
  for (const bool open : {false, true}) {
    WriteFile(cluster_->settings_path(),
              absl::StrCat(kTestSettings,
                           open ? "http.host: 0.0.0.0\ntls.mode: off\n" : ""));
    for (int i = 0; i < kServers; ++i) StartServer(i);
    const CommandResult status = Kv739({"status", "--wait"}, 0);
    ASSERT_EQ(status.code, 0) << status.output;
    EXPECT_EQ(status.output.find("without TLS") != std::string::npos, open)
        << status.output;
    EXPECT_EQ(Kv739({"put", "a", "b"}, 0).code, 0);
    const std::string outer = Network::Host(0);
    EXPECT_THAT(Curl({"localhost:9090/v1/kv/a"}, 0), EndsWith(" 404"));
    EXPECT_EQ(Curl({outer + ":8080/v1/kv/a"}), open ? "b 200" : " 000");
    EXPECT_THAT(Curl({outer + ":9090/v1/kv/a"}), EndsWith(" 404"));
    EXPECT_THAT(Curl({outer + ":9090/readyz"}), EndsWith(" 200"));
    EXPECT_THAT(Curl({outer + ":9090/metrics"}), EndsWith(" 200"));
    cluster_->KillHardAll();
  }
}

// As behind NAT, in containers, with an address that moves between hosts.
TEST_F(HostNamesTest,
       AServerWhoseAddressItsHostDoesNotHaveIsToldWhereToListen) {
  PlaceOnOwnHosts("203.0.113.1");
  StartServer(0);
  EXPECT_EQ(cluster_->WaitExit(0), 1);
  EXPECT_THAT(ReadFile(cluster_->log_path(0)), HasSubstr("--bind"));
  for (int i = 0; i < kServers; ++i) {
    StartServer(i, {"--bind", i == 0 ? "::" : Network::Host(i)});
  }
  const CommandResult result = Kv739({"status", "--wait"});
  ASSERT_EQ(result.code, 0) << result.output;
  EXPECT_EQ(Kv739({"put", "a", "b"}).code, 0);
}

}  // namespace
}  // namespace kv739::test
