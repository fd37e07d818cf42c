// Who may do what over which way in, and a cluster that gets TLS while it
// works.
#include <netinet/in.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/lib739kv.h"
#include "kv/net/certificates.h"
#include "kv/net/frame.h"
#include "kv/net/stream.h"
#include "proto/grpc_tls.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;

class TlsTest : public ClusterTest {
 protected:
  void SetUp() override {
    certificates_.Make({"server", "localhost", "127.0.0.1"});
    certificates_.Make({"user", "admin", "--role", "admin"});
    certificates_.Make({"user", "gone", "--role", "admin"});
    certificates_.Make({"revoke", certificates_.Path("gone.crt")});
  }
  void StartClosed() {
    StartClusterWith({.servers = 3,
                      .settings = certificates_.Settings("require"),
                      .credentials = CredentialsOf(certificates_.Of("admin")),
                      .failed = ProgramFailed});
  }
  std::string address(int i) { return cluster().address(i); }

  const Certificates certificates_;
};

// Servers that accept connections and never respond.
class SilentServers {
 public:
  explicit SilentServers(int count) {
    for (int i = 0; i < count; ++i) {
      listeners_.emplace_back(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
      const int fd = listeners_.back().fd();
      sockaddr_in local = {};
      local.sin_family = AF_INET;
      local.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
      auto* const raw = reinterpret_cast<sockaddr*>(&local);
      socklen_t size = sizeof local;
      EXPECT_EQ(bind(fd, raw, size), 0);
      EXPECT_EQ(listen(fd, 16), 0);
      EXPECT_EQ(getsockname(fd, raw, &size), 0);
      absl::StrAppend(&addresses_, i == 0 ? "" : ",",
                      "127.0.0.1:", ntohs(local.sin_port));
    }
  }

  const std::string& addresses() const { return addresses_; }

  // All connections so far, including those that the client has closed.
  const std::vector<Socket>& Accept() {
    for (const Socket& listener : listeners_) {
      while (Socket next{accept(listener.fd(), nullptr, nullptr)}) {
        connections_.push_back(std::move(next));
      }
    }
    return connections_;
  }

 private:
  std::string addresses_;
  std::vector<Socket> listeners_;
  std::vector<Socket> connections_;
};

TEST_F(TlsTest, AWaitingClientNeitherRepeatsItsHandshakeNorPolls) {
  SilentServers silent(1);
  const auto wakeups = [] {
    rusage usage = {};
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_nvcsw;
  };
  auto client =
      Client::Open(WithTls(silent.addresses(), certificates_.Of("admin")));
  ASSERT_TRUE(client.ok()) << client.status();
  std::string log;
  kv739_client_log((*client)->handle(), KV739_LOG_WARNING,
                   [](void* text, int, const char* line) {
                     *static_cast<std::string*>(text) += line;
                   },
                   &log);
  const int64_t before = wakeups();
  for (int i = 0; i < 3; ++i) EXPECT_FALSE((*client)->Get("k", 1000).ok());
  client->reset();
  EXPECT_LT(wakeups() - before, 750) << "a tick every 2 ms would make 1500";
  EXPECT_EQ(silent.Accept().size(), 1);
  EXPECT_THAT(log, HasSubstr("no response within 1000 ms"))
      << "requests must be told to try another server";
}

TEST_F(TlsTest, ThreeUnfinishedHandshakesDelayTheNextMapFetch) {
  SilentServers silent(12);
  const auto start = std::chrono::steady_clock::now();
  // With a namespace, requests wait for the map. Five servers are asked for
  // hellos, and then others for the map.
  auto client = Client::Open(
      WithTls(silent.addresses(), certificates_.Of("admin")) + "&namespace=n");
  ASSERT_TRUE(client.ok()) << client.status();
  for (int tries = 0; silent.Accept().size() < 9; ++tries) {
    ASSERT_LT(tries, 600) << "no further server was asked";
    EXPECT_FALSE((*client)->Get("k", 100).ok());
  }
  EXPECT_GE(std::chrono::steady_clock::now() - start, std::chrono::seconds(6))
      << "three timeouts of 1 s, and a delay of 3 s";
}

TEST_F(TlsTest, ATokenCountsForItsKeysUntilItIsTakenBack) {
  const TlsFiles admin = certificates_.Of("admin");
  ASSERT_NO_FATAL_FAILURE(StartClosed());
  const auto tokens = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {CommandProgram(), "-c",
                                 WithTls(cluster().config(), admin), "token"});
    const CommandResult result = RunCommand(words, kPatience).value();
    EXPECT_EQ(result.code, kOk) << result.error;
    return result.output.substr(0, result.output.find('\n'));
  };
  const std::string token =
      tokens({"add", "ann", "--role", "writer", "--prefix", "o/"});
  ASSERT_FALSE(token.empty());
  tokens({"add", "brief", "--days", "1"});
  EXPECT_THAT(tokens({"add", "brief", "--days", "2", "--json"}),
              HasSubstr(R"("replaced":true)"));
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(ReadFile(cluster().log_path(0)),
                             "1 token expires on ");
  }));
  const TlsFiles nobody = certificates_.Of("");
  const auto https_says = [&](int server, const char* key, const char* status) {
    const auto answer = ExchangeTls(
        cluster().http_port(server), *ContextOf(nobody),
        absl::StrCat("GET /v1/kv/", key, " HTTP/1.1\r\nHost: localhost\r\n",
                     "Connection: close\r\nAuthorization: Bearer ", token,
                     "\r\n\r\n"));
    return absl::StartsWith(answer.value_or(""),
                            absl::StrCat("HTTP/1.1 ", status));
  };
  for (int i = 0; i < cluster().size(); ++i) {
    EXPECT_TRUE(Eventually([&] { return https_says(i, "o/1", "404"); }));
    EXPECT_TRUE(https_says(i, "k", "403"));
  }
  const auto whoami = [&](const TlsFiles& files, const std::string& header) {
    return ExchangeTls(
               cluster().http_port(0), *ContextOf(files),
               absl::StrCat("GET /v1/whoami HTTP/1.1\r\n", header,
                            "Host: localhost\r\n", "Connection: close\r\n\r\n"))
        .value_or("");
  };
  const std::string bearer = "Authorization: Bearer " + token + "\r\n";
  EXPECT_THAT(whoami(nobody, bearer),
              HasSubstr(R"("name":"ann","method":"token",)"
                        R"("grants":[{"role":"writer","prefix":"o/"}])"));
  EXPECT_THAT(whoami(admin, ""),
              HasSubstr(R"("name":"admin","method":"certificate")"));
  const auto client = Client::Open(WithTls(cluster().config(), nobody) +
                                       "&token=" + token + "\n",
                                   20'000)
                          .value();
  EXPECT_TRUE(client->Put("o/1", "secret").ok());
  EXPECT_EQ(client->Put("k", "secret").code, KV739_E_DENIED);

  tokens({"remove", "ann"});
  for (int i = 0; i < cluster().size(); ++i) {
    EXPECT_TRUE(Eventually([&] { return https_says(i, "o/1", "401"); }));
    std::string log;
    EXPECT_TRUE(Eventually([&] {
      log = ReadFile(cluster().data_dir(i) + "/access.log");
      return absl::StrContains(log, "unknown token");
    }));
    log += ReadFile(cluster().log_path(i));
    EXPECT_FALSE(absl::StrContains(log, token));
    EXPECT_FALSE(absl::StrContains(log, "secret"));
  }
  EXPECT_THAT(whoami(nobody, bearer), HasSubstr(R"("authenticated":false)"));
  EXPECT_THAT(client->Get("o/1").error, HasSubstr("was removed or replaced"));
}

TEST_F(TlsTest, EveryCommandGivesARejectedCallerTheSameReason) {
  certificates_.Make({"user", "reader"});
  const Certificates others;
  ASSERT_NO_FATAL_FAILURE(StartClosed());
  const auto as = [&](const TlsFiles& files) {
    return WithTls(cluster().config(), files);
  };
  const auto run = [](const std::string& config,
                      std::vector<std::string> words) {
    words.insert(words.begin(), {CommandProgram(), "-c", config});
    return RunCommand(words, kPatience).value();
  };
  // On a busy machine a second may pass before any server has answered.
  const auto rejection = [&](const std::string& config,
                             const std::vector<std::string>& words) {
    CommandResult result;
    EXPECT_TRUE(Eventually([&] {
      result = run(config, words);
      return absl::StartsWith(result.error, "kv739: connection rejected: ");
    })) << words[0]
        << ": " << result.error;
    EXPECT_EQ(result.code, kNo) << words[0];
    return result.error.substr(0, result.error.rfind(" ["));
  };
  for (const auto& [config, flag] :
       std::vector<std::pair<std::string, std::string>>{
           {cluster().config(), "--ca"},
           {as(certificates_.Of("admin", others)), "--ca"},
           {as(certificates_.Of("")), "--cert"},
           {as(certificates_.Of("")) + "&token=wrong", "--token"}}) {
    EXPECT_THAT(rejection(config, {"status"}), HasSubstr(flag));
  }
  const std::string gone = as(certificates_.Of("gone"));
  const std::string reason = rejection(gone, {"get", "k"});
  EXPECT_THAT(reason, HasSubstr("was revoked"));
  for (const std::vector<std::string>& words :
       std::vector<std::vector<std::string>>{{"status", "--wait"},
                                             {"check"},
                                             {"ping"},
                                             {"member", "list"},
                                             {"token", "list"},
                                             {"server", "start", address(0)}}) {
    EXPECT_EQ(rejection(gone, words), reason) << words[0];
  }

  const std::string reader = as(certificates_.Of("reader"));
  CommandResult check;
  EXPECT_TRUE(Eventually([&] {
    check = run(reader, {"check"});
    return check.code == kNo;
  })) << check.output;
  EXPECT_THAT(check.error, HasSubstr("--role admin"));
  EXPECT_EQ(check.output, "");
  EXPECT_THAT(run(reader, {"server", "list"}).output, HasSubstr("https://"));
}

// Those that come without TLS are told, or leave with nothing.
TEST_F(TlsTest, TheGrpcBenchmarkAuthenticatesWithACertificateOrAToken) {
  ASSERT_NO_FATAL_FAILURE(StartClosed());
  const std::string admin =
      WithTls(cluster().config(), certificates_.Of("admin"));
  const CommandResult added =
      RunCommand({CommandProgram(), "-c", admin, "token", "add", "ann",
                  "--role", "writer"},
                 kPatience)
          .value();
  ASSERT_EQ(added.code, kOk) << added.error;
  const std::string with_token =
      absl::StrCat(WithTls(cluster().config(), certificates_.Of("")),
                   "&token=", added.output.substr(0, added.output.find('\n')));
  for (const std::string& config : {admin, with_token}) {
    const CommandResult result =
        RunCommand({CommandProgram(), "-c", config, "bench", "--mode", "unary",
                    "--load", "--keys", "10", "--seconds", "0"},
                   kPatience)
            .value();
    EXPECT_EQ(result.code, kOk) << result.error;
    EXPECT_THAT(result.error, HasSubstr("loaded 10 keys"));
  }
}

TEST_F(TlsTest, NothingWithoutIt) {
  ASSERT_NO_FATAL_FAILURE(StartClosed());
  constexpr char kOnly[] = "this server requires TLS";
  EXPECT_THAT((*Client::Open(cluster().config()))->Get("k", 1000).error,
              HasSubstr(kOnly));
  const std::string hello =
      EncodeFrame({FrameType::kHello, 0, std::string(32, 0)});
  const std::string peer = absl::StrCat("\xf7kv739\r\n", hello);
  EXPECT_THAT(*Exchange(cluster().port(0), peer), HasSubstr(kOnly));
  cluster().UseCredentials(grpc::InsecureChannelCredentials());
  grpc::ClientContext context;
  SetDeadline(context);
  v1::GetStatusResponse response;
  EXPECT_EQ(
      cluster().ClusterStub(0)->GetStatus(&context, {}, &response).error_code(),
      grpc::StatusCode::UNAVAILABLE);
  for (const uint16_t port :
       {cluster().http_port(0), cluster().metrics_port(0)}) {
    EXPECT_THAT(*Exchange(port, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"),
                HasSubstr("use an https:// URL"));
  }

  // A peer has to be a server, whatever else he may do.
  for (const auto& [name, answers] :
       {std::pair("admin", false), std::pair("localhost", true)}) {
    const auto answer =
        ExchangeTls(cluster().port(0), *ContextOf(certificates_.Of(name)), peer,
                    std::string(kTlsMagic));
    EXPECT_EQ(!answer.value_or("").empty(), answers) << name;
  }
  EXPECT_THAT(ReadFile(cluster().log_path(0)) +
                  ReadFile(cluster().data_dir(0) + "/access.log"),
              HasSubstr("does not have the role node"));
}

TEST_F(TlsTest, AServerWithoutTlsSaysSo) {
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.servers = 3, .failed = ProgramFailed}));
  const auto client =
      Client::Open(WithTls(cluster().config(), certificates_.Of("admin")))
          .value();
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(client->Get("k", 1000).error,
                             "does not accept TLS");
  }));
}

// ---- a cluster that works ----

TEST_F(TlsTest, GetsTlsServerByServerUnderLoad) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.settings = certificates_.Settings("off"), .failed = ProgramFailed}));
  const TlsFiles admin = certificates_.Of("admin");
  Workload workload(WithTls(cluster().config(), admin, "prefer"),
                    {.clients = 4, .pace = absl::Milliseconds(2)});
  ASSERT_TRUE(workload.Start().ok());
  for (const char* mode : {"allow", "require"}) {
    WriteFile(cluster().settings_path(), certificates_.Settings(mode));
    if (mode == std::string("require")) {
      cluster().UseCredentials(CredentialsOf(admin));
    }
    for (int i = 0; i < cluster().size(); ++i) {
      const absl::Status back = RestartAsOperators(&cluster(), i);
      ASSERT_TRUE(back.ok()) << mode << " " << i << ": " << back;
      ASSERT_TRUE(workload.WaitForWrites(20));
    }
  }
  workload.Stop();
  PrintTally(workload.operations());
  for (const bool gets : {false, true}) {
    const Tally tally = Count(workload.operations(), gets);
    EXPECT_GT(tally.done, 100);
    EXPECT_EQ(tally.unknown + tally.refused, 0);
  }
}

}  // namespace
}  // namespace kv739::test
