// What operators and clients see of backups and restores on every front end.
// The test sends the requests of the backup program itself.
#include <future>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/lib739kv.h"
#include "client/runtime/client.h"
#include "kv/request/backup.h"
#include "kv/request/transaction.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/grpc_requests.h"

namespace kv739::test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

// Users: "op" is an admin, "writer" may write all keys, "app" may read under
// app/, and "" has no credentials.
class BackupStatusTest : public ClusterTest {
 protected:
  using Step = kv::ChangeRestore::Step;
  using Mode = kv::BackupInfo::Mode;
  static constexpr uint64_t kGroups = 2;

  void SetUp() override {
    certificates_.Make({"server", "localhost", "127.0.0.1"});
    certificates_.Make({"user", "op", "--role", "admin"});
    certificates_.Make({"user", "writer", "--role", "writer"});
    certificates_.Make({"user", "app", "--prefix", "app/"});
    ASSERT_NO_FATAL_FAILURE(StartClusterWith(
        {.servers = 3,
         .groups_per_five = kGroups,
         .settings = absl::StrCat(certificates_.Settings("allow"),
                                  "membership.balance_leaders: false\n",
                                  "log.slow_request_ms: 1\n",
                                  "backup.await_restore: true\n"),
         .credentials = CredentialsOf(certificates_.Of("op")),
         .failed = ProgramFailed}));
  }
  void TearDown() override {
    for (const auto& [user, client] : clients_) client->Close();
  }

  // In a frame, as the backup program sends it.
  kv::Result Send(const std::string& user, kv::Request request) {
    std::unique_ptr<client::Client>& client = clients_[user];
    if (client == nullptr) {
      client::Client::Options options;
      options.security.tls = ContextOf(certificates_.Of(user));
      client = client::Client::Make(
          kv::InitialClusterMap(*kv::ReadClusterFile(cluster().config())),
          options);
    }
    const auto operation =
        std::make_shared<client::SyncOperation>(std::move(request));
    operation->deadline = client->DeadlineIn(60'000);
    client->SubmitAndWait(operation);
    return operation->result;
  }
  void Tell(uint64_t group, const kv::BackupRequest& request) {
    const kv::Result result =
        Send("op", kv::BackupRequestFor(raft::GroupId(group), request));
    const auto answer = kv::DecodeBackupAnswer(result.value);
    ASSERT_TRUE(result.ok() && answer) << result.message;
    EXPECT_EQ(answer->rejection, "");
  }
  void Hold(const std::string& name, Mode mode, absl::Duration age,
            bool forget = false) {
    const auto point =
        static_cast<uint64_t>(absl::ToUnixMillis(absl::Now() - age));
    for (uint64_t group = 0; group < kGroups; ++group) {
      Tell(group,
           kv::HoldFeed{.info = {name, "secret/", mode, "host7", point, point},
                        .holder_id = 1,
                        .sequence = ++sequence_,
                        .forget = forget});
    }
  }

  CommandResult Kv739(const std::string& user, std::vector<std::string> words) {
    words.insert(words.begin(),
                 {CommandProgram(), "-c",
                  WithTls(cluster().config(), certificates_.Of(user))});
    return RunCommand(words, kPatience).value_or(CommandResult{.code = -1});
  }
  std::string Https(const std::string& user, const std::string& start,
                    const std::string& body = "") {
    const auto response = ExchangeTls(
        cluster().http_port(0), *ContextOf(certificates_.Of(user)),
        absl::StrCat(start, " HTTP/1.1\r\nHost: localhost\r\nContent-Length: ",
                     body.size(), "\r\nConnection: close\r\n\r\n", body));
    return response.ok() ? *response : response.status().ToString();
  }
  nlohmann::json BackupsOverHttp() {
    const std::string response = Https("writer", "GET /v1/backups");
    return nlohmann::json::parse(response.substr(response.find("\r\n\r\n")));
  }
  bool Exports(const std::string& line) {
    return Eventually(
        [&] { return absl::StrContains(Https("app", "GET /metrics"), line); });
  }
  bool Audits(const std::string& text) {
    return Eventually([&] {
      std::string logs;
      for (int i = 0; i < cluster().size(); ++i) {
        logs += ReadFile(cluster().data_dir(i) + "/access.log");
      }
      return absl::StrContains(logs, text);
    });
  }
  bool AllServersKnowTheProgress(uint32_t next_slot) {
    for (int i = 0; i < cluster().size(); ++i) {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::GetMapResponse map;
      cluster().ClusterStub(i)->GetMap(&context, {}, &map);
      if (map.closed().restore().next_slot() != next_slot) return false;
    }
    return true;
  }
  // Does nothing without a browser.
  void ExpectInConsole(const std::string& text) {
    constexpr int kNoBrowser = 77;
    const auto ran = RunCommand(
        {"/usr/bin/env", "node", "tests/integration/console/console.mjs",
         absl::StrCat("127.0.0.1:", cluster().http_port(0)), "look", "backups",
         text},
        absl::Seconds(120));
    ASSERT_TRUE(ran.ok()) << ran.status();
    EXPECT_THAT(ran->code, ::testing::AnyOf(0, kNoBrowser)) << ran->error;
  }

  // The server itself gives up on a forwarded call without a deadline.
  grpc::Status Execute(v1::ExecuteRequest request, bool forward = true,
                       v1::ExecuteResponse* response = nullptr) {
    request.set_forward(forward);
    grpc::ClientContext context;
    v1::ExecuteResponse ignored;
    return cluster().KeyValueStub(0)->Execute(
        &context, request, response != nullptr ? response : &ignored);
  }
  std::unique_ptr<v1::Admin::Stub> AdminAs(const std::string& user) {
    return v1::Admin::NewStub(grpc::CreateChannel(
        cluster().address(0), CredentialsOf(certificates_.Of(user))));
  }
  static grpc::Status Cut(v1::Admin::Stub& stub, uint64_t group,
                          v1::CutRequest::Round round, uint64_t id,
                          v1::CutResponse* response, uint32_t pause_ms = 250) {
    v1::CutRequest request;
    request.set_group(group);
    request.set_round(round);
    request.set_id(id);
    request.set_pause_ms(pause_ms);
    grpc::ClientContext context;
    SetDeadline(context);
    return stub.Cut(&context, request, response);
  }
  grpc::Status RaiseFloor(uint64_t group, uint64_t version) {
    v1::RaiseVersionFloorRequest request;
    request.set_group(group);
    request.set_version(version);
    v1::RaiseVersionFloorResponse response;
    grpc::ClientContext context;
    SetDeadline(context);
    grpc::Status status = cluster()
                              .AdminStub(cluster().WaitForLeader(group))
                              ->RaiseVersionFloor(&context, request, &response);
    EXPECT_EQ(status.ok(), response.version() >= version);
    return status;
  }

  void AwaitARestore();
  void RestoreAPrefix();
  void ShowBackups();
  void CutAllGroups();
  void RaiseTheFloors();
  void RejectOtherCallers();
  void RejectOtherFrontEnds();
  void ShowSizesAndSlowRequests();

  const Certificates certificates_;
  std::map<std::string, std::unique_ptr<client::Client>> clients_;  // by user
  uint64_t sequence_ = 0;
};

void BackupStatusTest::AwaitARestore() {
  const CommandResult waited = Kv739("op", {"status", "--wait"});
  EXPECT_EQ(waited.code, kOk) << waited.error;
  EXPECT_THAT(waited.output,
              AllOf(HasSubstr("DEGRADED: all keys are closed until"),
                    HasSubstr("run `kv739 restore URL`")));
  EXPECT_EQ(Kv739("op", {"status"}).code, kDegraded);
  EXPECT_THAT(Https("", "GET /readyz"), StartsWith("HTTP/1.1 200"));
  EXPECT_TRUE(Exports("\nkv739_restore_awaited 1\n"));
  const grpc::Status get =
      Execute(ExecuteOf(v1::ExecuteRequest::GET, "a"), /*forward=*/false);
  EXPECT_EQ(get.error_code(), grpc::UNAVAILABLE);
  EXPECT_THAT(get.error_message(), HasSubstr("waiting to be restored"));

  Tell(0, kv::ChangeRestore{Step::kAbandon});
  EXPECT_TRUE(Eventually([&] { return Kv739("op", {"status"}).code == kOk; }));
  EXPECT_EQ(BackupsOverHttp().dump(), R"({"backups":[],"closed":null})");
}

void BackupStatusTest::RestoreAPrefix() {
  kv::Restore restore{
      .id = 1, .prefix = "secret/", .source = "/backups/main", .point = 17};
  Tell(0, kv::ChangeRestore{Step::kBegin, restore});
  restore.next_slot = 1024;
  Tell(0, kv::ChangeRestore{Step::kProgress, restore});
  ASSERT_TRUE(Eventually([&] { return AllServersKnowTheProgress(1024); }));

  // Each is retried for five seconds.
  const auto https = [this](const char* start, const char* body) {
    return std::async(std::launch::async,
                      [=, this] { return Https("op", start, body); });
  };
  std::future<std::string> responses[] = {
      https("GET /v1/kv/secret/a", ""), https("PUT /v1/kv/secret/a", "1"),
      https("GET /v1/scan", ""),
      https("POST /v1/txn",
            R"({"if": [{"key": "secret/a", "exists": true}]})")};
  auto forwarded = std::async(std::launch::async, [this] {
    return Execute(ExecuteOf(v1::ExecuteRequest::PUT, "secret/a"));
  });
  EXPECT_THAT(Https("op", "PUT /v1/kv/open", "1"), StartsWith("HTTP/1.1 201"));

  const CommandResult status = Kv739("writer", {"status"});
  EXPECT_EQ(status.code, kDegraded);
  EXPECT_THAT(status.output,
              AllOf(HasSubstr("restoring the prefix \"secret/\" from restore "
                              "point 17 of /backups/main\n"),
                    HasSubstr("1024 of 4096"), HasSubstr("restore --abandon")));
  EXPECT_EQ(BackupsOverHttp()["closed"]["restore"]["source"], "/backups/main");
  for (const std::string& limited : {Kv739("app", {"status"}).output,
                                     Kv739("app", {"status", "--json"}).output,
                                     Https("app", "GET /v1/status")}) {
    EXPECT_THAT(limited,
                AllOf(HasSubstr("1024 of 4096"), Not(HasSubstr("secret/")),
                      Not(HasSubstr("/backups/main"))));
  }
  EXPECT_TRUE(Exports("\nkv739_restore_written_slots 1024\n"));
  EXPECT_TRUE(Audits("group 0: begin the restore of"));
  Hold("nightly", Mode::kOnce, absl::Hours(7));
  ExpectInConsole("once\tprefix secret/");

  kv::Transaction transaction;
  transaction.branches[kv::kThen] = {{kv::Action::kPut, "secret/b", "1"}};
  kv::Request write = *kv::TransactionRequest(transaction);
  write.restore = restore.id;
  EXPECT_EQ(Send("writer", write).code, kv::Code::kDenied);
  EXPECT_EQ(Send("op", write).code, kv::Code::kOk);

  for (std::future<std::string>& response : responses) {
    EXPECT_THAT(response.get(), AllOf(StartsWith("HTTP/1.1 503"),
                                      HasSubstr("are being restored")));
  }
  const grpc::Status put = forwarded.get();
  EXPECT_EQ(put.error_code(), grpc::UNAVAILABLE);
  EXPECT_THAT(put.error_message(), HasSubstr("are being restored"));

  Tell(0, kv::ChangeRestore{Step::kFinish, restore});
  EXPECT_THAT(Https("op", "GET /v1/kv/secret/b"), StartsWith("HTTP/1.1 200"));
}

void BackupStatusTest::ShowBackups() {
  Hold("nightly", Mode::kOnce, absl::Hours(7));
  Hold("main", Mode::kContinuous, absl::Minutes(20));
  const CommandResult status = Kv739("writer", {"status"});
  EXPECT_EQ(status.code, kDegraded);
  EXPECT_THAT(
      status.output,
      AllOf(HasSubstr("backup main is 20 min behind: restart"),
            ::testing::ContainsRegex("nightly +once +secret/\\* .*Z +7 h")));
  nlohmann::json main = BackupsOverHttp()["backups"][0];
  EXPECT_EQ(main["mode"], "continuous");
  EXPECT_EQ(main["prefix"], "secret/");
  EXPECT_NEAR(main["age_seconds"].get<double>(), 1230, 31);
  EXPECT_THAT(Https("app", "GET /v1/backups"), StartsWith("HTTP/1.1 403"));
  for (const std::string& limited : {Kv739("app", {"status", "--json"}).output,
                                     Https("app", "GET /v1/status")}) {
    EXPECT_THAT(limited, AllOf(HasSubstr("nightly"), Not(HasSubstr("secret/")),
                               Not(HasSubstr("host7"))));
  }
  EXPECT_TRUE(Exports("\nkv739_backup_age_seconds{name=\"nightly\"} 25"));

  Hold("main", Mode::kContinuous, absl::Minutes(20), /*forget=*/true);
  EXPECT_TRUE(Eventually([&] { return Kv739("op", {"status"}).code == kOk; }));
  EXPECT_TRUE(Audits("group 1: forget main"));
}

void BackupStatusTest::CutAllGroups() {
  using Request = v1::CutRequest;
  v1::ExecuteResponse before;
  ASSERT_TRUE(
      Execute(ExecuteOf(v1::ExecuteRequest::PUT, "a"), true, &before).ok());
  std::vector<std::unique_ptr<v1::Admin::Stub>> leaders(kGroups);
  std::vector<v1::GroupCut> cuts(kGroups);
  v1::CutResponse response;
  uint64_t id = 0;
  // On a busy machine a pause can end too early, and the next must wait.
  const auto attempt = [&] {
    ++id;
    for (uint64_t group = 0; group < kGroups; ++group) {
      leaders[group] = cluster().AdminStub(cluster().WaitForLeader(group));
    }
    for (const auto round :
         {Request::PROBE, Request::PAUSE, Request::READ, Request::RESUME}) {
      for (uint64_t group = 0; group < kGroups; ++group) {
        if (!Cut(*leaders[group], group, round, id, &response).ok() ||
            response.retry_after_ms() > 0) {
          return false;
        }
        if (round == Request::READ) cuts[group] = response.cut();
      }
    }
    return true;
  };
  ASSERT_TRUE(Eventually(attempt, 2 * kPatience));
  EXPECT_EQ(response.generation(), cluster().NewestMap()->generation());
  EXPECT_EQ(cuts[0].slots_size() + cuts[1].slots_size(), 4096);
  EXPECT_THAT(before.version(),
              ::testing::AnyOf(cuts[0].version(), cuts[1].version()));
  EXPECT_TRUE(Audits("group 1: cut"));
  EXPECT_TRUE(Audits(R"("what":"Admin.Cut")"));

  v1::Admin::Stub& leader = *leaders[0];
  const auto code = [&](uint64_t group, Request::Round round, uint64_t of,
                        uint32_t pause_ms) {
    return Cut(leader, group, round, of, &response, pause_ms).error_code();
  };
  EXPECT_EQ(code(0, Request::READ, id, 0), grpc::ABORTED);
  EXPECT_EQ(code(9, Request::PROBE, 0, 0), grpc::NOT_FOUND);
  EXPECT_EQ(code(0, Request::PAUSE, 0, 20), grpc::INVALID_ARGUMENT);
  EXPECT_EQ(code(0, Request::PAUSE, 1, 251), grpc::INVALID_ARGUMENT);
  EXPECT_EQ(code(0, static_cast<Request::Round>(5), 1, 20),
            grpc::INVALID_ARGUMENT);
  EXPECT_EQ(code(0, Request::ALONE, 0, 0), grpc::OK);
  EXPECT_EQ(response.cut().version(), cuts[0].version());
  const int leads = cluster().WaitForLeader(0);
  const grpc::Status elsewhere = Cut(*cluster().AdminStub((leads + 1) % 3), 0,
                                     Request::PROBE, 0, &response);
  EXPECT_EQ(elsewhere.error_code(), grpc::FAILED_PRECONDITION);
  EXPECT_THAT(elsewhere.error_message(), HasSubstr(cluster().address(leads)));
}

void BackupStatusTest::RaiseTheFloors() {
  constexpr uint64_t kFloor = uint64_t{1} << 62;
  EXPECT_EQ(RaiseFloor(0, UINT64_MAX).error_code(), grpc::INVALID_ARGUMENT);
  for (uint64_t group = 0; group < kGroups; ++group) {
    EXPECT_TRUE(RaiseFloor(group, kFloor).ok());
    EXPECT_TRUE(RaiseFloor(group, 1).ok());
  }
  v1::ExecuteResponse after;
  ASSERT_TRUE(
      Execute(ExecuteOf(v1::ExecuteRequest::PUT, "a"), true, &after).ok());
  EXPECT_GT(after.version(), kFloor);
  EXPECT_TRUE(Audits(absl::StrCat("raise versions to ", kFloor)));
}

void BackupStatusTest::RejectOtherCallers() {
  for (const char* user : {"writer", "app"}) {
    EXPECT_EQ(Send(user, kv::BackupRequestFor(raft::GroupId(0),
                                              kv::DescribeCluster()))
                  .code,
              kv::Code::kDenied)
        << user;
    v1::CutResponse response;
    EXPECT_EQ(Cut(*AdminAs(user), 0, v1::CutRequest::PROBE, 0, &response)
                  .error_code(),
              grpc::PERMISSION_DENIED)
        << user;
    grpc::ClientContext context;
    SetDeadline(context);
    v1::RaiseVersionFloorResponse raised;
    EXPECT_EQ(
        AdminAs(user)->RaiseVersionFloor(&context, {}, &raised).error_code(),
        grpc::PERMISSION_DENIED)
        << user;
  }
}

void BackupStatusTest::RejectOtherFrontEnds() {
  constexpr int kBackup = static_cast<int>(kv::Action::kBackup);
  EXPECT_FALSE(v1::ExecuteRequest::Action_IsValid(kBackup));
  const v1::ExecuteRequest execute =
      ExecuteOf(static_cast<v1::ExecuteRequest::Action>(kBackup), "a");
  EXPECT_THAT(Execute(execute).error_message(),
              HasSubstr("does not know the action 16"));
  grpc::ClientContext context;
  SetDeadline(context);
  v1::TxnResponse response;
  EXPECT_THAT(cluster()
                  .KeyValueStub(0)
                  ->Txn(&context, TxnOf({}, {execute}), &response)
                  .error_message(),
              HasSubstr("does not know the action 16"));

  const auto library =
      Client::Open(WithTls(cluster().config(), certificates_.Of("op")));
  ASSERT_TRUE(library.ok()) << library.status();
  kv739_request request = {sizeof request, kBackup};
  request.key = {"a", 1};
  EXPECT_EQ(kv739_client_execute((*library)->handle(), &request, 0, nullptr),
            KV739_E_INVALID);

  EXPECT_THAT(Https("op", "POST /v1/backup/a"), StartsWith("HTTP/1.1 404"));
  EXPECT_THAT(Https("op", "POST /v1/backups"), StartsWith("HTTP/1.1 405"));
  EXPECT_THAT(Https("op", "POST /v1/batch",
                    R"({"operations": [{"op": "backup", "key": "a"}]})"),
              AllOf(StartsWith("HTTP/1.1 400"), HasSubstr("op must be")));
  EXPECT_THAT(Https("", "GET /openapi.json"),
              AllOf(HasSubstr("/v1/backups"), Not(HasSubstr("\"backup\"")),
                    Not(HasSubstr("/v1/backup/"))));
}

void BackupStatusTest::ShowSizesAndSlowRequests() {
  kv::Request write;
  write.action = kv::Action::kPut;
  write.key = "secret/slow";
  write.value.assign(1'000'000, 'v');
  EXPECT_TRUE(Eventually([&] {
    return Send("op", write).ok() &&
           absl::StrContains(Https("writer", "GET /v1/slow"), write.key);
  }));
  EXPECT_THAT(Kv739("writer", {"slow"}).output, HasSubstr(write.key));
  for (const std::string& limited : {Kv739("app", {"slow", "--json"}).output,
                                     Https("app", "GET /v1/slow")}) {
    EXPECT_THAT(limited,
                AllOf(HasSubstr("1000000"), Not(HasSubstr("secret/"))));
  }
  EXPECT_TRUE(Eventually([&] {
    return absl::StrContains(Kv739("app", {"status"}).output, " keys · 97");
  }));  // 976.6 KiB, and a few small keys
}

TEST_F(BackupStatusTest, FromANewClusterToItsBackups) {
  ASSERT_NO_FATAL_FAILURE(AwaitARestore());
  ASSERT_NO_FATAL_FAILURE(RestoreAPrefix());
  ShowBackups();
  CutAllGroups();
  RaiseTheFloors();
  RejectOtherCallers();
  RejectOtherFrontEnds();
  ShowSizesAndSlowRequests();
}

}  // namespace
}  // namespace kv739::test
