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
#include "client/command/security/certificates.h"
#include "client/lib739kv.h"
#include "kv/net/frame.h"
#include "kv/net/stream.h"
#include "proto/grpc_tls.h"
#include "tests/integration/tls_cluster.h"
#include "tests/support/tcp.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;

constexpr size_t kWho = 8;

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
  SilentServers silent(5);
  const auto start = std::chrono::steady_clock::now();
  // With a namespace, requests wait for the map and open no connections.
  auto client = Client::Open(
      WithTls(silent.addresses(), certificates_.Of("admin")) + "&namespace=n");
  ASSERT_TRUE(client.ok()) << client.status();
  for (int tries = 0; silent.Accept().size() < 4; ++tries) {
    ASSERT_LT(tries, 200) << "the fourth server was never asked";
    EXPECT_FALSE((*client)->Get("k", 100).ok());
  }
  EXPECT_GE(std::chrono::steady_clock::now() - start, std::chrono::seconds(6))
      << "three timeouts of 1 s, and a delay of 3 s";
  pollfd first = {
      .fd = silent.Accept()[0].fd(), .events = POLLRDHUP, .revents = 0};
  EXPECT_EQ(poll(&first, 1, 0), 0)
      << "the delay must end before the first handshake is abandoned";
}

// ---- ways in: "" or why not ----

class TlsTableTest : public TlsTest {
 protected:
  // One who asks.
  struct Caller {
    std::string name;
    TlsFiles files;
    std::shared_ptr<TlsContext> tls;
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<Client> client;
    int timeout_ms = 0;
  };
  using Way = std::function<std::string(Caller&)>;

  // `known`: some server will speak with him. Else lib739kv tries as long as it
  // may.
  Caller Make(const std::string& name, const TlsFiles& files, bool known) {
    auto client = Client::Open(WithTls(cluster().config(), files));
    EXPECT_TRUE(client.ok()) << name << ": " << client.status();
    return {name,
            files,
            ContextOf(files),
            grpc::CreateChannel(address(0), CredentialsOf(files)),
            *std::move(client),
            known ? 20'000 : 1000};
  }

  static std::string Why(const Answer& answer) {
    return answer.ok() ? "" : answer.error;
  }
  static std::string Why(const grpc::Status& status) {
    return status.ok() ? "" : status.error_message();
  }
  static Way Get(const std::string& key) {
    return [key](Caller& caller) {
      return Why(caller.client->Get(key, caller.timeout_ms));
    };
  }
  static Way Put(const std::string& key) {
    return [key](Caller& caller) {
      return Why(caller.client->Put(key, "v", caller.timeout_ms));
    };
  }
  Way Command(const std::vector<std::string>& verb) {
    return [this, verb](Caller& caller) -> std::string {
      std::vector<std::string> words = {
          CommandProgram(), "-c", WithTls(cluster().config(), caller.files)};
      words.insert(words.end(), verb.begin(), verb.end());
      const auto result = RunCommand(words, kPatience);
      if (!result.ok()) return std::string(result.status().message());
      return result->code == kOk ? ""
                                 : absl::StrCat(result->error, result->output);
    };
  }
  template <typename Stub, typename Request, typename Response>
  static Way Call(std::unique_ptr<Stub> (*stub)(
                      const std::shared_ptr<grpc::ChannelInterface>&,
                      const grpc::StubOptions&),
                  grpc::Status (Stub::*method)(grpc::ClientContext*,
                                               const Request&, Response*),
                  const Request& request) {
    return [=](Caller& caller) {
      grpc::ClientContext context;
      SetDeadline(context);
      Response response;
      return Why(
          ((*stub(caller.channel, {})).*method)(&context, request, &response));
    };
  }
  Way Https(const std::string& head, const std::string& body = "") {
    return [=, this](Caller& caller) -> std::string {
      const auto answer = ExchangeTls(
          cluster().http_port(0), *caller.tls,
          absl::StrCat(head, " HTTP/1.1\r\nHost: localhost\r\n",
                       "Connection: close\r\nContent-Length: ", body.size(),
                       "\r\n\r\n", body));
      if (!answer.ok()) return std::string(answer.status().message());
      return absl::StartsWith(*answer, "HTTP/1.1 2") ? "" : *answer;
    };
  }
};

TEST_F(TlsTableTest, WhoMayDoWhatOverWhichWay) {
  certificates_.Make({"user", "reader"});
  certificates_.Make({"user", "writer", "--role", "writer"});
  certificates_.Make({"user", "orders", "--role", "writer", "--prefix", "o/"});
  const Certificates others;
  others.Make({"user", "admin", "--role", "admin"});
  const command::KeyPair ca_pair = {ReadFile(certificates_.Path("ca.crt")),
                                    ReadFile(certificates_.Path("ca.key"))};
  const auto expired =
      command::MakeCertificate(ca_pair, {.name = "late",
                                         .hosts = {},
                                         .grants = {{Role::kAdmin, ""}},
                                         .days = -1});
  ASSERT_TRUE(expired.ok()) << expired.status();
  WriteFile(certificates_.Path("late.crt"), expired->certificate);
  WriteFile(certificates_.Path("late.key"), expired->key);
  ASSERT_EQ(chmod(certificates_.Path("late.key").c_str(), 0600), 0);

  const TlsFiles admin = certificates_.Of("admin");
  ASSERT_NO_FATAL_FAILURE(StartClosed());

  std::array<Caller, kWho> callers = {
      Make("nobody", certificates_.Of(""), false),
      Make("another CA's", others.Of("admin", certificates_), false),
      Make("expired", certificates_.Of("late"), false),
      Make("revoked", certificates_.Of("gone"), false),
      Make("reader", certificates_.Of("reader"), true),
      Make("writer", certificates_.Of("writer"), true),
      Make("writer of o/", certificates_.Of("orders"), true),
      Make("admin", admin, true)};

  // A client may know of servers whose certificates count no more.
  const std::string list = certificates_.Path("servers.crl");
  const std::string server = ReadFile(certificates_.Path("localhost.crt"));
  WriteFile(list, command::Revoke(ca_pair, "", server).value_or(""));
  const auto refused = RunCommand(
      {CommandProgram(), "-c",
       WithTls(cluster().config(), admin) + "&revoked=" + list, "get", "k"});
  ASSERT_TRUE(refused.ok()) << refused.status();
  EXPECT_THAT(refused->error, HasSubstr("was revoked"));

  v1::GetRequest get;
  get.set_key("k");
  get.set_forward(true);
  v1::PutRequest put;
  put.set_key("k");
  put.set_forward(true);

  const char* const ok = "";
  const char* const who = "authentication required";
  const char* const ca = "alert unknown ca";
  const char* const late = "alert certificate expired";
  // gRPC verifies the certificate for each call, not in the handshake.
  const char* const issuer = "unable to get local issuer certificate";
  const char* const ended = "certificate has expired";
  const char* const gone = "was revoked";
  const char* const reads = "does not have the role reader for this key";
  const char* const writes = "does not have the role writer";
  const char* const steers = "does not have the role admin";
  struct Row {
    const char* way;
    Way ask;
    std::array<const char*, kWho> why;
  };
  const std::vector<Row> table = {
      {"get", Get("k"), {who, ca, late, gone, ok, ok, reads, ok}},
      {"put", Put("k"), {who, ca, late, gone, writes, ok, writes, ok}},
      {"put o/1", Put("o/1"), {who, ca, late, gone, writes, ok, ok, ok}},
      {"status", Command({"status"}), {who, ca, late, gone, ok, ok, ok, ok}},
      {"gRPC Get",
       Call(&v1::KeyValue::NewStub, &v1::KeyValue::Stub::Get, get),
       {who, issuer, ended, gone, ok, ok, reads, ok}},
      {"gRPC Put",
       Call(&v1::KeyValue::NewStub, &v1::KeyValue::Stub::Put, put),
       {who, issuer, ended, gone, writes, ok, writes, ok}},
      {"gRPC GetStatus",
       Call(&v1::Cluster::NewStub, &v1::Cluster::Stub::GetStatus,
            v1::GetStatusRequest()),
       {who, issuer, ended, gone, ok, ok, ok, ok}},
      {"gRPC Check",
       Call(&v1::Admin::NewStub, &v1::Admin::Stub::Check, v1::CheckRequest()),
       {who, issuer, ended, gone, steers, steers, steers, ok}},
      {"HTTPS GET",
       Https("GET /v1/kv/k"),
       {who, ca, late, gone, ok, ok, reads, ok}},
      {"HTTPS PUT",
       Https("PUT /v1/kv/k", "v"),
       {who, ca, late, gone, writes, ok, writes, ok}},
      {"HTTPS batch in o/",
       Https("POST /v1/batch",
             R"({"operations":[{"op":"set","key":"o/1","value":"v"}]})"),
       {who, ca, late, gone, writes, ok, ok, ok}},
      {"HTTPS batch beyond o/",
       Https("POST /v1/batch", R"({"operations":[{"op":"get","key":"o/1"},)"
                               R"({"op":"get","key":"k"}]})"),
       {who, ca, late, gone, ok, ok, reads, ok}},
      {"HTTPS /set in o/",
       Https("POST /set", R"({"key":"o/1","value":"v"})"),
       {who, ca, late, gone, writes, ok, ok, ok}},
      {"HTTPS /set beyond o/",
       Https("POST /set", R"({"key":"k","value":"v"})"),
       {who, ca, late, gone, writes, ok, writes, ok}},
      {"HTTPS folder o/",
       Https("GET /v1/folders?prefix=o/"),
       {who, ca, late, gone, ok, ok, ok, ok}},
      {"HTTPS folders beyond o/",
       Https("GET /v1/folders?prefix=k"),
       {who, ca, late, gone, ok, ok, reads, ok}},
      {"HTTPS count o/",
       Https("GET /v1/range/count?prefix=o/"),
       {who, ca, late, gone, ok, ok, ok, ok}},
      {"HTTPS range deletion in o/",
       Https("DELETE /v1/range?prefix=o/none/"),
       {who, ca, late, gone, writes, ok, ok, ok}},
      {"HTTPS history",
       Https("GET /v1/history"),
       {who, ca, late, gone, ok, ok, ok, ok}},
      {"HTTPS whoami",
       Https("GET /v1/whoami"),
       {ok, ca, late, ok, ok, ok, ok, ok}},
      {"HTTPS balancing",
       Https("PUT /v1/balancing", R"({"state":"on"})"),
       {who, ca, late, gone, steers, steers, steers, ok}},
      {"/metrics",
       Https("GET /metrics"),
       {who, ca, late, gone, ok, ok, ok, ok}},
      {"/livez", Https("GET /livez"), {ok, ca, late, ok, ok, ok, ok, ok}},
      // The last one to be asked is told to.
      {"server die",
       Command({"server", "die", address(2)}),
       {who, ca, late, gone, steers, steers, steers, ok}},
  };
  for (const Row& row : table) {
    for (size_t i = 0; i < kWho; ++i) {
      const std::string expected = row.why[i];
      std::string why = row.ask(callers[i]);
      // His time may be over before a server has said it.
      for (int more = 0; more < 5 && !expected.empty() && !why.empty() &&
                         !absl::StrContains(why, expected);
           ++more) {
        why = row.ask(callers[i]);
      }
      EXPECT_TRUE(expected.empty() ? why.empty()
                                   : absl::StrContains(why, expected))
          << row.way << " by " << callers[i].name << ": \"" << why
          << "\" instead of \"" << expected << "\"";
    }
  }
  EXPECT_EQ(cluster().WaitExit(2), 0);

  const std::string log = ReadFile(cluster().data_dir(0) + "/access.log");
  EXPECT_THAT(log, HasSubstr("was rejected: certificate has expired"));
  EXPECT_THAT(log, HasSubstr(R"("detail":"HTTP","outcome":"UNAUTHENTICATED")"));
  EXPECT_THAT(log, HasSubstr(R"("GET /metrics","outcome":"UNAUTHENTICATED")"));
  EXPECT_THAT(log,
              HasSubstr(R"("who":"admin","from":"127.0.0.1",)"
                        R"("what":"PUT /v1/balancing",)"
                        R"("detail":"{\"state\":\"on\"}","outcome":"ok")"));
}

// Server 0 lets everybody in and has no list of revoked certificates. The
// leader is stricter, and hears who has asked.
TEST_F(TlsTableTest, WhatIsForwardedSaysWhoAsked) {
  ASSERT_NO_FATAL_FAILURE(StartClosed());
  WriteFile(cluster().settings_path(),
            absl::StrReplaceAll(certificates_.Settings("allow"),
                                {{certificates_.Path("revoked.crl"), "\"\""}}));
  ASSERT_TRUE(RestartAsOperators(&cluster(), 0).ok());
  const uint64_t group = cluster().only_group();
  ASSERT_TRUE(Eventually([&] {
    return cluster().TransferLeader(group, 1).ok() &&
           cluster().WaitForLeader(group) == 1;
  }));
  Caller admin = Make("admin", certificates_.Of("admin"), true);
  Caller gone = Make("revoked", certificates_.Of("gone"), true);
  Caller nobody = Make("nobody", certificates_.Of(""), true);
  v1::PutRequest put;
  put.set_key("k");
  put.set_forward(true);
  for (const Way& way :
       {Call(&v1::KeyValue::NewStub, &v1::KeyValue::Stub::Put, put),
        Https("PUT /v1/kv/k", "v"), Https("GET /v1/scan"),
        Https("GET /get?key=k"),
        Https("PUT /v1/balancing", R"({"state":"on"})")}) {
    EXPECT_EQ(way(admin), "");
    EXPECT_THAT(way(gone), HasSubstr("was revoked"));
    EXPECT_THAT(way(nobody), HasSubstr("authentication required"));
  }
  for (const char* line : {R"("who":"gone","from":"127.0.0.1 via )",
                           R"("who":"admin","from":"127.0.0.1 via )"}) {
    EXPECT_TRUE(Eventually([&] {
      return absl::StrContains(ReadFile(cluster().data_dir(1) + "/access.log"),
                               line);
    })) << line;
  }

  // Only servers speak for others.
  grpc::ClientContext context;
  SetDeadline(context);
  context.AddMetadata(kRequesterMetadata, std::string(1, 0));
  v1::WriteResponse response;
  EXPECT_THAT(
      Why(v1::KeyValue::NewStub(admin.channel)->Put(&context, put, &response)),
      HasSubstr("does not have the role node"));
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
