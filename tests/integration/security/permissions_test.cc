// One rule for each action on every protocol, and what the audit log says of
// it.
#include <sys/stat.h>

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "kv/base/types.h"
#include "kv/net/certificates.h"
#include "kv739/kvstore/kvstore.grpc.pb.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/grpc_requests.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

class PermissionsTest : public ClusterTest {
 protected:
  void StartWithTls() {
    certificates_.Make({"server", "localhost", "127.0.0.1"});
    certificates_.Make({"user", "op", "--role", "admin"});
    certificates_.Make({"user", "ann", "--role", "reader"});
    StartClusterWith({.servers = 3,
                      .settings = certificates_.Settings("require"),
                      .credentials = CredentialsOf(certificates_.Of("op")),
                      .failed = ProgramFailed});
  }
  void MakeUserWithoutRole(const std::string& name) {
    const auto made = pki::MakeCertificate(
        {ReadFile(certificates_.Path("ca.crt")),
         ReadFile(certificates_.Path("ca.key"))},
        {.name = name, .hosts = {"printer.example"}, .grants = {}, .days = 30});
    ASSERT_TRUE(made.ok()) << made.status();
    WriteFile(certificates_.Path(name + ".crt"), made->certificate);
    WriteFile(certificates_.Path(name + ".key"), made->key);
    ASSERT_EQ(chmod(certificates_.Path(name + ".key").c_str(), 0600), 0);
  }
  std::string HttpsGet(const std::string& user, int server,
                       const std::string& path) {
    const auto answer = ExchangeTls(
        cluster().http_port(server), *ContextOf(certificates_.Of(user)),
        absl::StrCat(
            "GET ", path,
            " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"));
    return answer.ok() ? *answer : answer.status().ToString();
  }
  std::shared_ptr<grpc::Channel> ChannelOf(const std::string& user) {
    return grpc::CreateChannel(cluster().address(0),
                               CredentialsOf(certificates_.Of(user)));
  }
  std::string AuditLog(int server) {
    return ReadFile(cluster().data_dir(server) + "/access.log");
  }
  // Runs the HEALTHCHECK of the Dockerfile against a server.
  bool IsHealthyForDocker(int server) {
    const std::string file = ReadFile("config/containers/Dockerfile");
    const size_t start = file.find("CMD ", file.find("HEALTHCHECK")) + 4;
    const std::string check = absl::StrReplaceAll(
        file.substr(start, file.find('\n', start) - start),
        {{"8080", absl::StrCat(cluster().http_port(server))}});
    const auto ran = RunCommand({"/bin/sh", "-c", check}, absl::Seconds(3), "",
                                {"no_proxy=*"});
    return ran.ok() && ran->code == 0;
  }

  const Certificates certificates_;
};

TEST_F(PermissionsTest, WithTls) {
  ASSERT_NO_FATAL_FAILURE(StartWithTls());
  const int leader = cluster().WaitForLeader(cluster().only_group());
  ASSERT_GE(leader, 0);
  const int follower = (leader + 1) % 3;

  EXPECT_TRUE(Eventually([&] { return IsHealthyForDocker(0); }));

  EXPECT_THAT(HttpsGet("ann", follower, "/v1/check"),
              StartsWith("HTTP/1.1 403"));
  EXPECT_THAT(HttpsGet("op", follower, "/v1/check"),
              StartsWith("HTTP/1.1 200"));
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(AuditLog(leader),
                             R"("who":"op","from":"127.0.0.1 via )") &&
           absl::StrContains(AuditLog(follower),
                             R"("GET /v1/check","outcome":"ok")");
  })) << AuditLog(leader)
      << AuditLog(follower);

  ASSERT_NO_FATAL_FAILURE(MakeUserWithoutRole("printer"));
  for (const char* path :
       {"/v1/status", "/v1/map", "/v1/backups", "/metrics"}) {
    EXPECT_THAT(HttpsGet("printer", 0, path), StartsWith("HTTP/1.1 403"))
        << path;
    EXPECT_THAT(HttpsGet("ann", 0, path), StartsWith("HTTP/1.1 200")) << path;
  }
  {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::GetMapResponse map;
    EXPECT_EQ(v1::Cluster::NewStub(ChannelOf("printer"))
                  ->GetMap(&context, {}, &map)
                  .error_code(),
              grpc::PERMISSION_DENIED);
  }

  for (const auto& [user, code] :
       {std::pair("", grpc::UNAUTHENTICATED),
        std::pair("printer", grpc::PERMISSION_DENIED)}) {
    const auto stub = v1::KeyValue::NewStub(ChannelOf(user));
    grpc::ClientContext unary;
    SetDeadline(unary);
    v1::GetResponse response;
    EXPECT_EQ(stub->Get(&unary, {}, &response).error_code(), code) << user;
    grpc::ClientContext stream;
    SetDeadline(stream);
    EXPECT_EQ(stub->Stream(&stream)->Finish().error_code(), code) << user;
    grpc::ClientContext minimal;
    SetDeadline(minimal);
    kvstore::GetResponse text;
    EXPECT_EQ(kvstore::KVStore::NewStub(ChannelOf(user))
                  ->Get(&minimal, {}, &text)
                  .error_code(),
              code)
        << user;
  }

  certificates_.Make({"user", "soon", "--days", "1"});
  const auto status = RunCommand(
      {CommandProgram(), "-c",
       WithTls(cluster().config(), certificates_.Of("soon")), "status"},
      kPatience);
  ASSERT_TRUE(status.ok()) << status.status();
  EXPECT_THAT(status->output, HasSubstr("soon.crt: the certificate expires"));

  // The line is written before the process ends, gracefully or not.
  for (const bool clean : {true, false}) {
    const int server = clean ? follower : leader;
    grpc::ClientContext context;
    SetDeadline(context);
    v1::DieRequest request;
    request.set_clean(clean);
    v1::DieResponse response;
    EXPECT_EQ(
        cluster().AdminStub(server)->Die(&context, request, &response).ok(),
        clean);
    ASSERT_TRUE(cluster().WaitExit(server).has_value());
    EXPECT_THAT(AuditLog(server), HasSubstr("Admin.Die"));
  }
}

TEST_F(PermissionsTest, TransactionsAndWatchesNeedARoleForEveryKey) {
  ASSERT_NO_FATAL_FAILURE(StartWithTls());
  ASSERT_TRUE(Eventually([&] {
    const auto map = cluster().NewestMap();
    return map.ok() && map->feature_level() == kv::kFeatureLevel;
  }));
  // The token "app" may write under w/ and read under r/.
  const std::string secret = "a secret";
  v1::SetTokenRequest token;
  token.mutable_token()->set_name("app");
  token.mutable_token()->set_hash(HashToken(secret));
  for (const char* role : {"writer", "reader"}) {
    v1::Grant* const grant = token.mutable_token()->add_grants();
    grant->set_role(role);
    grant->set_prefix(std::string{role[0], '/'});
  }
  const auto admin = cluster().AdminStub(cluster().WaitForLeader(0));
  grpc::ClientContext set;
  SetDeadline(set);
  v1::SetTokenResponse added;
  ASSERT_TRUE(admin->SetToken(&set, token, &added).ok());
  const auto with_token = [&](const std::string& text) {
    return grpc::CreateChannel(
        cluster().address((cluster().WaitForLeader(0) + 1) % 3),
        grpc::CompositeChannelCredentials(CredentialsOf(certificates_.Of("")),
                                          grpc::AccessTokenCredentials(text)));
  };
  const auto app = with_token(secret);
  const auto run = [](const std::shared_ptr<grpc::Channel>& channel,
                      const v1::TxnRequest& request) {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::TxnResponse response;
    return v1::KeyValue::NewStub(channel)
        ->Txn(&context, request, &response)
        .error_code();
  };
  const auto get = [](const char* key) {
    return ExecuteOf(v1::ExecuteRequest::GET, key);
  };
  const auto put = [](const char* key) {
    return ExecuteOf(v1::ExecuteRequest::PUT, key);
  };
  ASSERT_TRUE(Eventually(
      [&] { return run(app, TxnOf({"r/a"}, {get("r/b")})) == grpc::OK; }));
  GrpcWatch watch(app, WatchOfPrefix("w/"));

  // Both lists count, although all comparisons hold.
  for (const v1::TxnRequest& denied :
       {TxnOf({"r/a", "x/a"}, {put("w/no")}),
        TxnOf({"r/a"}, {put("w/no"), put("r/b")}),
        TxnOf({"r/a"}, {put("w/no"), get("x/a")}),
        TxnOf({"r/a"}, {put("w/no")}, {put("r/b")}),
        TxnOf({"r/a"}, {put("w/no")}, {get("x/a")})}) {
    EXPECT_EQ(run(app, denied), grpc::PERMISSION_DENIED)
        << denied.ShortDebugString();
  }
  EXPECT_EQ(run(app, TxnOf({"r/a"}, {get("r/b"), put("w/yes")}, {put("w/b")})),
            grpc::OK);
  const std::vector<v1::WatchEvent> events = watch.Take(1);
  ASSERT_EQ(events.size(), 1u) << watch.status().error_message();
  EXPECT_EQ(events[0].key(), "w/yes");

  const auto ann = ChannelOf("ann");
  EXPECT_EQ(run(ann, TxnOf({"a"}, {get("b")}, {get("c")})), grpc::OK);
  EXPECT_EQ(run(ann, TxnOf({"a"}, {get("b")}, {put("c")})),
            grpc::PERMISSION_DENIED);
  const auto start = [](const std::shared_ptr<grpc::Channel>& channel,
                        const char* prefix) {
    return GrpcWatch(channel, WatchOfPrefix(prefix)).status().error_code();
  };
  EXPECT_EQ(start(ann, ""), grpc::OK);
  EXPECT_EQ(start(app, "r/deeper/"), grpc::OK);
  EXPECT_EQ(start(app, "r"), grpc::PERMISSION_DENIED);
  EXPECT_EQ(start(app, ""), grpc::PERMISSION_DENIED);
  EXPECT_EQ(start(ChannelOf(""), "r/"), grpc::UNAUTHENTICATED);
  EXPECT_EQ(start(with_token("mistyped"), "r/"), grpc::UNAUTHENTICATED);

  // A watch ends with its token.
  grpc::ClientContext remove;
  SetDeadline(remove);
  v1::RemoveTokenRequest name;
  name.set_name("app");
  v1::RemoveTokenResponse removed;
  ASSERT_TRUE(admin->RemoveToken(&remove, name, &removed).ok());
  ASSERT_TRUE(
      Eventually([&] { return start(app, "w/") == grpc::UNAUTHENTICATED; }));
  EXPECT_EQ(run(ChannelOf("op"), TxnOf({}, {put("w/later")})), grpc::OK);
  EXPECT_THAT(watch.Take(1), ::testing::IsEmpty());
  EXPECT_EQ(watch.status().error_code(), grpc::UNAUTHENTICATED);
}

TEST_F(PermissionsTest, TheAuditLogAndTheHealthCheckOfTheImageWithoutTls) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  EXPECT_TRUE(Eventually([&] { return IsHealthyForDocker(0); }));
  const int follower = (cluster().WaitForLeader(0) + 1) % cluster().size();
  EXPECT_TRUE(Eventually([&] {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::SetBalancingRequest request;
    request.set_paused(true);
    v1::SetBalancingResponse response;
    cluster().AdminStub(follower)->SetBalancing(&context, request, &response);
    return absl::StrContains(AuditLog(follower), "redirected to the leader");
  }));
  cluster().KillHard(1);
  cluster().KillHard(2);
  EXPECT_TRUE(Eventually([&] { return !IsHealthyForDocker(0); }));
}

}  // namespace
}  // namespace kv739::test
