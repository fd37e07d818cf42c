// Certificates, CAs and revocation lists that are replaced while servers and
// clients use them.
#include <grpc/grpc_security.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <signal.h>

#include <atomic>
#include <cstdio>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/net/stream.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/security/certificates.h"
#include "tests/support/security/pki.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;

// Repeats a request, which returns "" or its error, until it is destroyed.
class RepeatedRequest {
 public:
  RepeatedRequest(std::string name, std::function<std::string()> request)
      : thread_([this, name = std::move(name), request = std::move(request)] {
          while (!stop_) {
            const std::string error = request();
            if (!error.empty()) {
              ADD_FAILURE() << name << ": " << error;
              done_ = INT32_MAX;
              return;
            }
            ++done_;
            absl::SleepFor(absl::Milliseconds(100));  // paces the load
          }
        }) {}
  ~RepeatedRequest() {
    stop_ = true;
    thread_.join();
  }

  bool WaitForMore() const {
    const int64_t before = done_;
    return before == INT32_MAX ||
           Eventually([&] { return done_ > before + 1; });
  }

 private:
  std::atomic<bool> stop_{false};
  std::atomic<int64_t> done_{0};
  std::thread thread_;
};

class TlsRenewalTest : public ClusterTest {
 protected:
  void SetUp() override {
    Replace("ca.crt", root_.certificate);
    Replace("revoked.crl", IssueCrl(root_));
    Install("node", Issue(root_, {.name = "node"}));
    Install("admin", Issue(root_, {.name = "admin", .role = "admin"}));
  }
  std::string Path(const std::string& file) const {
    return dir_.path() + "/" + file;
  }
  void Replace(const std::string& file, const std::string& text) const {
    WriteKey(Path("new"), text);
    ASSERT_EQ(rename(Path("new").c_str(), Path(file).c_str()), 0);
  }
  // In place, so that each file is empty for a moment and the two do not match
  // for another. NAME.pem is for gRPC's file watcher, which tolerates neither.
  void Install(const std::string& name, const Issued& issued) const {
    WriteKey(Path(name + ".crt"), issued.certificate);
    WriteKey(Path(name + ".key"), issued.key);
    Replace(name + ".pem", issued.certificate + issued.key);
  }
  TlsFiles FilesOf(const std::string& name) const {
    return {Path("ca.crt"), Path(name + ".crt"), Path(name + ".key"), ""};
  }
  std::string Settings(int grpc_connection_age_s = 0) const {
    // An election fails direct gRPC writes, so a busy host must not cause one.
    // A lost connection to the leader still does.
    return absl::StrCat(
        kTestSettings, "raft: {election_timeout_ticks: 75}\n",
        "tls: {mode: require, ca: ", Path("ca.crt"),
        ", certificate: ", Path("node.crt"), ", key: ", Path("node.key"),
        ", revoked: ", Path("revoked.crl"),
        ", grpc_connection_age_s: ", grpc_connection_age_s, "}\n");
  }
  // A gRPC client of another vendor, which reloads its own files.
  std::shared_ptr<grpc::ChannelCredentials> Watching(const std::string& name) {
    grpc::experimental::TlsChannelCredentialsOptions options;
    options.set_certificate_provider(
        std::make_shared<grpc::experimental::FileWatcherCertificateProvider>(
            Path(name + ".pem"), Path(name + ".pem"), Path("ca.crt"), 1));
    options.watch_root_certs();
    options.watch_identity_key_cert_pairs();
    return grpc::experimental::TlsCredentials(options);
  }
  void Start(int grpc_connection_age_s) {
    StartClusterWith({.servers = 3,
                      .settings = Settings(grpc_connection_age_s),
                      .credentials = Watching("admin"),
                      .failed = ProgramFailed});
  }

  std::unique_ptr<Client> Open(const std::string& name) {
    return Client::Open(WithTls(cluster().config(), FilesOf(name)), 20'000)
        .value();
  }
  std::shared_ptr<grpc::Channel> ChannelOf(
      const std::shared_ptr<grpc::ChannelCredentials>& credentials,
      grpc::ChannelArguments arguments = {}) {
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    return grpc::CreateCustomChannel(cluster().address(0), credentials,
                                     arguments);
  }
  static std::string GrpcPut(const std::shared_ptr<grpc::Channel>& channel,
                             bool forward = true) {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::PutRequest put;
    put.set_key("grpc");
    put.set_forward(forward);
    v1::WriteResponse response;
    const grpc::Status status =
        v1::KeyValue::NewStub(channel)->Put(&context, put, &response);
    // A client that does not forward has to follow the leader itself.
    if (status.ok() ||
        (!forward && ErrorOf(context).code() == v1::NOT_LEADER)) {
      return "";
    }
    return absl::StrCat(status.error_code(), " ", status.error_message());
  }
  std::string Https(int server, const TlsContext& tls, const std::string& line,
                    const std::string& connection = "close") {
    const auto answer = ExchangeTls(
        cluster().http_port(server), tls,
        absl::StrCat(line, " HTTP/1.1\r\nHost: localhost\r\nConnection: ",
                     connection, "\r\nContent-Length: 0\r\n\r\n"));
    return answer.ok() ? *answer : answer.status().ToString();
  }
  // Until the frames, gRPC and HTTP of all servers present this certificate.
  bool AllPresent(const Issued& node) {
    const auto tls = ContextOf(FilesOf("admin"));
    const std::string id = ReadPrincipal(node.certificate).value().certificate;
    const auto presents = [&](uint16_t port, absl::string_view opening) {
      return Eventually([&] {
        std::shared_ptr<const Principal> server;
        (void)ExchangeTls(port, *tls, "GET /livez HTTP/1.0\r\n\r\n",
                          std::string(opening), &server);
        return server != nullptr && server->certificate == id;
      });
    };
    for (int i = 0; i < cluster().size(); ++i) {
      if (!presents(cluster().port(i), kTlsMagic) ||
          !presents(cluster().port(i), "") ||
          !presents(cluster().http_port(i), "")) {
        return false;
      }
    }
    return true;
  }
  static bool Logs(const std::string& path, const std::string& text,
                   size_t times = 1) {
    return Eventually([&] {
      const std::string log = ReadFile(path);
      size_t found = 0;
      for (size_t at = 0; (at = log.find(text, at)) != std::string::npos;
           ++at) {
        ++found;
      }
      return found >= times;
    });
  }

  const TempDir dir_;
  const Issued root_ = IssueRoot("root");
};

TEST_F(TlsRenewalTest, ShortLivedCertificatesAndANewCaUnderLoad) {
  constexpr int64_t kLifetime = 14;
  ASSERT_NO_FATAL_FAILURE(Start(/*grpc_connection_age_s=*/1));
  int64_t last_expiry = 0;
  const auto renew = [&](const Issued& ca, int64_t lifetime) {
    const Issued node = Issue(ca, {.name = "node", .until_s = lifetime});
    Install("admin",
            Issue(ca, {.name = "admin", .role = "admin", .until_s = lifetime}));
    Install("node", node);
    if (lifetime == kLifetime) last_expiry = node.expires_unix + 1;
    return AllPresent(node);
  };
  // Every connection below begins with a certificate that expires in the test.
  ASSERT_TRUE(renew(root_, kLifetime));
  Install(
      "late",
      Issue(root_, {.name = "late", .role = "writer", .until_s = kLifetime}));
  Install("old", Issue(root_, {.name = "old", .role = "writer"}));
  const auto late = Open("late");
  const auto old = Open("old");
  ASSERT_TRUE(late->Put("late", "1").ok());

  Workload workload(WithTls(cluster().config(), FilesOf("admin")),
                    {.clients = 2, .pace = absl::Milliseconds(20)});
  ASSERT_TRUE(workload.Start().ok());
  const auto admin = ContextOf(FilesOf("admin"));
  const auto on_each = [&](const std::function<std::string(int)>& request) {
    return [request] { return request(0) + request(1) + request(2); };
  };
  const auto https = [&](const std::string& line) {
    return on_each([&, line](int i) {
      admin->RefreshIfDue();
      const std::string answer = Https(i, *admin, line);
      return absl::StartsWith(answer, "HTTP/1.1 2") ? "" : "failed: " + answer;
    });
  };
  std::vector<std::unique_ptr<RepeatedRequest>> load;
  for (const bool forward : {false, true}) {
    load.push_back(std::make_unique<RepeatedRequest>(
        forward ? "forwarded gRPC" : "direct gRPC",
        on_each([this, forward](int i) {
          return GrpcPut(cluster().channel(i), forward);
        })));
  }
  load.push_back(
      std::make_unique<RepeatedRequest>("HTTP", https("PUT /v1/kv/http")));
  const auto all_work = [&] {
    bool ok = workload.WaitForWrites(10);
    for (const auto& request : load) ok = ok && request->WaitForMore();
    for (int i = 0; i < cluster().size(); ++i) {
      ok = ok && Eventually([&] {
             return absl::StrContains(Https(i, *admin, "GET /v1/status"),
                                      R"("verdict":"ok")");
           });
    }
    return ok;
  };
  ASSERT_TRUE(all_work());
  // Such a connection is not kept alive, or this would not return.
  EXPECT_THAT(Https(0, *admin, "GET /livez", "keep-alive"),
              HasSubstr("Connection: close"));

  ASSERT_TRUE(renew(root_, kLifetime));
  const Issued next = IssueRoot("next");
  const Issued middle = Issue(next, {.name = "middle", .role = ""});
  Replace("ca.crt", root_.certificate + next.certificate);
  // gRPC's file watcher must have the new CA before a server presents it.
  const absl::Time watched = absl::Now() + absl::Seconds(2);
  for (int i = 0; i < cluster().size(); ++i) {
    ASSERT_TRUE(Logs(cluster().log_path(i), "new CAs"));
  }
  ASSERT_TRUE(Eventually([&] { return absl::Now() > watched; }));
  ASSERT_TRUE(renew(next, kLifetime));
  ASSERT_TRUE(renew(middle, 86'400));
  ASSERT_TRUE(Eventually([&] { return time(nullptr) > last_expiry; }));
  ASSERT_TRUE(all_work());

  // The server ends the connection instead of denying the write, so a client
  // that reloads its files only when it connects recovers.
  EXPECT_FALSE(late->Put("late", "2", 1000).ok());
  for (int i = 0; i < cluster().size(); ++i) {
    EXPECT_THAT(ReadFile(cluster().data_dir(i) + "/access.log"),
                ::testing::Not(HasSubstr(R"("who":"late")")));
  }
  Install("late", Issue(next, {.name = "late", .role = "writer"}));
  EXPECT_TRUE(Eventually([&] { return late->Put("late", "3").ok(); }));

  ASSERT_TRUE(old->Put("old", "1").ok());
  Replace("ca.crt", next.certificate);
  for (int i = 0; i < cluster().size(); ++i) {
    ASSERT_TRUE(Logs(cluster().log_path(i), "new CAs", 2));
  }
  EXPECT_FALSE(old->Put("old", "2", 500).ok());
  ASSERT_TRUE(all_work());

  load.clear();
  // With the revocation list of the old CA still in place.
  const absl::Status back = RestartAsOperators(&cluster(), 2);
  ASSERT_TRUE(back.ok()) << back;
  ASSERT_TRUE(workload.WaitForWrites(10));
  workload.Stop();
  PrintTally(workload.operations());
  for (const bool gets : {false, true}) {
    const Tally tally = Count(workload.operations(), gets);
    EXPECT_EQ(tally.unknown + tally.refused, 0);
  }
}

TEST_F(TlsRenewalTest, OpenConnectionsAndResumedSessionsFollowTheFiles) {
  ASSERT_NO_FATAL_FAILURE(Start(/*grpc_connection_age_s=*/0));
  const Issued team = Issue(root_, {.name = "team", .role = ""});
  Install("bob", Issue(team, {.name = "bob", .role = "writer"}));
  const auto bob = Open("bob");
  ASSERT_TRUE(bob->Put("bob", "1").ok());

  grpc_ssl_session_cache* const sessions = grpc_ssl_session_cache_create_lru(4);
  const grpc_arg cache = grpc_ssl_session_cache_create_channel_arg(sessions);
  grpc::ChannelArguments resuming;
  resuming.SetPointerWithVtable(cache.key, cache.value.pointer.p,
                                cache.value.pointer.vtable);
  grpc_ssl_session_cache_destroy(sessions);  // `resuming` has a reference
  const auto credentials = Watching("bob");
  EXPECT_EQ(GrpcPut(ChannelOf(credentials, resuming)), "");
  const auto resumed = ChannelOf(credentials, resuming);
  EXPECT_EQ(GrpcPut(resumed), "");

  // Without a connection age, gRPC clients move when the certificate expires.
  const Issued brief =
      Issue(root_, {.name = "ann", .role = "writer", .until_s = 6});
  Install("ann", brief);
  const auto ann = ChannelOf(Watching("ann"));
  EXPECT_EQ(GrpcPut(ann), "");
  Install("ann", Issue(root_, {.name = "ann", .role = "writer"}));

  // A bad file is reported, and does not delay a revocation.
  WriteKey(Path("node.key"), team.key);
  Replace("revoked.crl", IssueCrl(root_, {team}));
  for (int i = 0; i < cluster().size(); ++i) {
    cluster().Signal(i, SIGHUP);
    ASSERT_TRUE(Logs(cluster().log_path(i), "revocation lists are in use"));
    EXPECT_TRUE(Logs(cluster().log_path(i), "not the key of"));
  }
  const auto status = RunCommand({CommandProgram(), "-c",
                                  WithTls(cluster().config(), FilesOf("admin")),
                                  "--timeout", "30000", "status", "--wait"});
  EXPECT_THAT(status.value().output, HasSubstr("node.key: not the key of"));
  constexpr char kRevoked[] = "intermediate CA that was revoked";
  EXPECT_THAT(bob->Put("bob", "2", 5000).error, HasSubstr(kRevoked));
  EXPECT_THAT(GrpcPut(resumed), HasSubstr(kRevoked));
  EXPECT_THAT(Https(0, *ContextOf(FilesOf("bob")), "GET /v1/kv/bob"),
              HasSubstr(kRevoked));

  ASSERT_TRUE(Eventually([&] { return time(nullptr) > brief.expires_unix; }));
  EXPECT_THAT(GrpcPut(ann), ::testing::StartsWith(absl::StrCat(
                                grpc::StatusCode::UNAVAILABLE, " ")));
  EXPECT_TRUE(Eventually([&] { return GrpcPut(ann).empty(); }));
}

TEST_F(TlsRenewalTest, SighupReloadsAWaitingServerAndThoseOfASupervisor) {
  Cluster servers(
      {.servers = 3,
       .settings = Settings(),
       .places = {{1, {.environment = {"KV739_RUN_DIR=" + dir_.path()}}}},
       .failed = ProgramFailed});
  ASSERT_TRUE(servers.LaunchWith(0, {}).ok());
  ASSERT_TRUE(Logs(servers.log_path(0), "waiting for the other servers"));
  servers.Signal(0, SIGHUP);
  EXPECT_TRUE(Logs(servers.log_path(0), "the TLS files are unchanged"));
  Install("node", Issue(root_, {.name = "renewed"}));
  EXPECT_TRUE(Logs(servers.log_path(0), "a new certificate is in use"));
  servers.Signal(0, SIGTERM);
  EXPECT_EQ(servers.WaitExit(0), 0);

  ASSERT_TRUE(servers.LaunchCommand(1, servers.SupervisorArguments()).ok());
  ASSERT_TRUE(Logs(servers.log_path(1), "listening on", 3));
  servers.Signal(1, SIGHUP);
  EXPECT_TRUE(Logs(servers.log_path(1), "the TLS files are unchanged", 3));
  servers.Signal(1, SIGTERM);
  EXPECT_EQ(servers.WaitExit(1), 0);
}

}  // namespace
}  // namespace kv739::test
