// Walks kv/request/table.h: every action, through every front end, obeys the
// same rules. A new row is tested without a change here.
#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "kv/request/request.h"
#include "tests/integration/security/tls_cluster.h"
#include "tests/support/grpc_requests.h"
#include "tests/support/requests.h"

namespace kv739::test {
namespace {

// The servers' limit. Longer keys pass the library's own check.
constexpr size_t kWalkKeyLimit = 40;

enum class Verdict { kDone, kInvalid, kDenied, kNotNow, kOther };
struct Reaction {
  Verdict verdict = Verdict::kOther;
  std::string text;
};

constexpr int kWalkTtlMs = 600'000;

// One request. Scans, ranges and watches take the key as their prefix. A
// transaction reads or writes it.
struct Ask {
  kv::Label label;
  std::string user;
  std::string key;
  int timeout_ms = 30'000;
  bool with_ttl = false;

  const kv::ActionRow& row() const { return kv::RowOf(label.action); }
  bool has_key() const { return kv::Step{label.action}.HasKey(); }
  bool is_scan() const { return label.action == kv::Action::kScan; }
  bool is_range() const { return label.action == kv::Action::kRange; }
  bool is_transaction() const { return kv::Step{label.action}.IsTransaction(); }
  bool is_watch() const { return label.action == kv::Action::kWatch; }
  bool has_ttl() const {
    return with_ttl || label.action == kv::Action::kTouch;
  }
  bool stale() const { return label.variant && label.IsRead(); }
};

// backup_status_test.cc and batches.py have actions that only frames carry.
bool IsForClients(kv::Label label) {
  return !label.IsInternal() && label.action != kv::Action::kBackup &&
         label.action != kv::Action::kQueue &&
         label.action != kv::Action::kAwait &&
         label.action != kv::Action::kView &&
         !kv::Step{label.action}.IsBatch() &&
         label.action != kv::Action::kRedisBatch;
}

bool TakesTtl(kv::Label label) {
  return (kv::RowOf(label.action).options & kv::MaskOf(kv::Option::kTtl)) != 0;
}

Reaction ReactionToStatus(grpc::StatusCode code, const std::string& message) {
  if (code == grpc::OK) return {Verdict::kDone};
  if (code == grpc::INVALID_ARGUMENT) return {Verdict::kInvalid, message};
  if (code == grpc::PERMISSION_DENIED) return {Verdict::kDenied, message};
  return {code == grpc::UNAVAILABLE ? Verdict::kNotNow : Verdict::kOther,
          message};
}

// By the word of the error, which batches and single routes share.
Reaction ReactionToHttp(const std::string& response) {
  const auto has = [&](const char* word) {
    return absl::StrContains(response, absl::StrCat(R"("code":")", word, "\""));
  };
  if (has("bad_request")) return {Verdict::kInvalid, response};
  if (has("denied")) return {Verdict::kDenied, response};
  if (has("no_answer_in_time")) return {Verdict::kNotNow, response};
  const bool done = has("ok") || has("no_such_key") || has("version_differs") ||
                    (absl::StartsWith(response, "HTTP/1.1 2") &&
                     !absl::StrContains(response, R"("code")"));
  return {done ? Verdict::kDone : Verdict::kOther, response};
}

class ActionTableTest : public ClusterTest {
 protected:
  // None: the front end does not offer the action.
  using FrontEnd = std::optional<Reaction> (ActionTableTest::*)(const Ask&);

  void SetUp() override {
    certificates_.Make({"server", "localhost", "127.0.0.1"});
    certificates_.Make({"user", "op", "--role", "admin"});
    for (const char* role : {"reader", "writer"}) {
      certificates_.Make({"user", role, "--role", role, "--prefix", "app/"});
    }
    // The sixth is a spare. The leader must outlast a burst of TLS handshakes.
    StartClusterWith(
        {.servers = 6,
         .settings = absl::StrCat(certificates_.Settings("require"),
                                  "raft:\n  election_timeout_ticks: 125\n",
                                  "limits:\n  max_key_bytes: ", kWalkKeyLimit),
         .credentials = CredentialsOf(certificates_.Of("op")),
         .failed = ProgramFailed});
  }
  void Connect() {
    leader_ = cluster().WaitForLeader(cluster().only_group());
    ASSERT_GE(leader_, 0);
    follower_ = (leader_ + 1) % 5;
    for (const char* user : {"reader", "writer"}) {
      auto client =
          Client::Open(WithTls(cluster().config(), certificates_.Of(user)));
      ASSERT_TRUE(client.ok()) << client.status();
      clients_[user] = *std::move(client);
    }
  }

  std::optional<Reaction> Library(const Ask& ask) {
    if (!ask.has_key() && !ask.is_scan()) return std::nullopt;
    kv739_client* const client = clients_.at(ask.user)->handle();
    kv739_request request = {sizeof request, static_cast<int>(ask.label.action),
                             ask.stale() ? 1 : 0};
    request.key = {ask.key.data(), ask.key.size()};
    if (ask.row().takes_value) request.value = {"1", 1};
    if (ask.label.IsConditional()) {
      request.options = KV739_OPTION_IF_VERSION;
      request.if_version = 1;
    }
    if (ask.has_ttl()) {
      request.options |= KV739_OPTION_TTL;
      request.ttl_ms = kWalkTtlMs;
    }
    kv739_scan_cursor cursor = {};
    const int code =
        ask.is_scan()
            ? kv739_client_scan(client, ask.key.data(), ask.key.size(), 0,
                                ask.stale() ? KV739_SCAN_STALE : 0, &cursor,
                                ask.timeout_ms, nullptr)
            : kv739_client_execute(client, &request, ask.timeout_ms, nullptr);
    Reaction reaction{Verdict::kOther, kv739_last_error()};
    if (code >= 0) reaction.verdict = Verdict::kDone;
    if (code == KV739_E_INVALID) reaction.verdict = Verdict::kInvalid;
    if (code == KV739_E_DENIED) reaction.verdict = Verdict::kDenied;
    if (code == KV739_E_TIMEOUT) reaction.verdict = Verdict::kNotNow;
    return reaction;
  }

  v1::Operation MessageOf(const Ask& ask, bool forward) {
    v1::Operation message;
    const v1::Consistency consistency =
        ask.stale() ? v1::STALE : v1::LINEARIZABLE;
    if (ask.is_scan()) {
      message.mutable_scan()->set_prefix(ask.key);
      message.mutable_scan()->set_consistency(consistency);
      message.mutable_scan()->set_forward(forward);
    } else if (ask.is_transaction()) {
      *message.mutable_txn() =
          TxnOf({}, {ExecuteOf(ask.label.IsRead() ? v1::ExecuteRequest::GET
                                                  : v1::ExecuteRequest::PUT,
                               ask.key)});
      message.mutable_txn()->set_forward(forward);
    } else if (!ask.has_key()) {
      message.mutable_open_session()->set_group(cluster().only_group());
      message.mutable_open_session()->set_forward(forward);
    } else {
      v1::ExecuteRequest* const request = message.mutable_execute();
      request->set_action(
          static_cast<v1::ExecuteRequest::Action>(ask.label.action));
      request->set_key(ask.key);
      if (ask.row().takes_value) request->set_value("1");
      if (ask.label.IsConditional()) request->set_if_version(1);
      if (ask.has_ttl()) request->set_ttl_ms(kWalkTtlMs);
      request->set_consistency(consistency);
      request->set_forward(forward);
    }
    return message;
  }
  std::shared_ptr<grpc::Channel> ChannelOf(const Ask& ask, int server) {
    return grpc::CreateChannel(cluster().address(server),
                               CredentialsOf(certificates_.Of(ask.user)));
  }
  std::unique_ptr<v1::KeyValue::Stub> StubOf(const Ask& ask, int server) {
    return v1::KeyValue::NewStub(ChannelOf(ask, server));
  }
  Reaction WatchAt(const Ask& ask, int server) {
    const GrpcWatch watch(ChannelOf(ask, server), WatchOfPrefix(ask.key));
    return ReactionToStatus(watch.status().error_code(),
                            watch.status().error_message());
  }
  static void LimitTime(const Ask& ask, grpc::ClientContext& context) {
    SetDeadline(context, absl::Milliseconds(ask.timeout_ms));
  }
  Reaction RangeAt(const Ask& ask, int server) {
    v1::RangeRequest request;
    request.set_prefix(ask.key);
    if (ask.stale()) request.set_consistency(v1::STALE);
    grpc::ClientContext context;
    LimitTime(ask, context);
    v1::RangeResponse response;
    const grpc::Status status =
        StubOf(ask, server)->Range(&context, request, &response);
    return ReactionToStatus(status.error_code(), status.error_message());
  }
  std::optional<Reaction> ForwardedGrpc(const Ask& ask) {
    if (ask.is_watch()) return WatchAt(ask, follower_);
    if (ask.is_range()) return RangeAt(ask, follower_);
    const v1::Operation message = MessageOf(ask, /*forward=*/true);
    const auto stub = StubOf(ask, follower_);
    grpc::ClientContext context;
    LimitTime(ask, context);
    v1::OperationResult result;
    const grpc::Status status =
        message.has_scan()
            ? stub->Scan(&context, message.scan(), result.mutable_scan())
        : message.has_txn()
            ? stub->Txn(&context, message.txn(), result.mutable_txn())
        : message.has_execute()
            ? stub->Execute(&context, message.execute(),
                            result.mutable_execute())
            : stub->OpenSession(&context, message.open_session(),
                                result.mutable_open_session());
    return ReactionToStatus(status.error_code(), status.error_message());
  }
  std::optional<Reaction> GrpcStream(const Ask& ask) {
    if (ask.is_watch()) return WatchAt(ask, leader_);
    if (ask.is_range()) return RangeAt(ask, leader_);
    const auto stub = StubOf(ask, leader_);
    grpc::ClientContext context;
    SetDeadline(context);
    const auto stream = stub->Stream(&context);
    v1::OperationBatch batch;
    *batch.add_operations() = MessageOf(ask, /*forward=*/false);
    v1::ResultBatch results;
    const bool answered = stream->Write(batch) && stream->Read(&results);
    stream->WritesDone();
    const grpc::Status end = stream->Finish();
    if (!answered) return Reaction{Verdict::kOther, end.error_message()};
    const v1::OperationResult& result = results.results(0);
    EXPECT_EQ(result.has_execute(), ask.has_key() && !result.has_error());
    EXPECT_EQ(result.has_txn(), ask.is_transaction() && !result.has_error());
    const kv::Code code = kv::CodeFromWire(result.error().code());
    return ReactionToStatus(
        static_cast<grpc::StatusCode>(kv::Describe(code).status),
        result.error().message());
  }

  std::string Https(const std::string& user, int server,
                    const std::string& start, const std::string& headers = "",
                    const std::string& body = "") {
    const auto response = ExchangeTls(
        cluster().http_port(server), *ContextOf(certificates_.Of(user)),
        absl::StrCat(start, " HTTP/1.1\r\nHost: localhost\r\n", headers,
                     "Content-Length: ", body.size(),
                     "\r\nConnection: close\r\n\r\n", body));
    return response.ok() ? *response : response.status().ToString();
  }
  std::optional<Reaction> HttpRoute(const Ask& ask) {
    if (!ask.has_key() && !kv::Step{ask.label.action}.IsPaged()) {
      return std::nullopt;
    }
    const kv::Action action = ask.label.action;
    const std::string start =
        ask.is_scan()                ? "GET /v1/scan?prefix="
        : ask.is_range()             ? "GET /v1/range?prefix="
        : action == kv::Action::kGet ? "GET /v1/kv/"
        : action == kv::Action::kPut ? "PUT /v1/kv/"
        : action == kv::Action::kDelete
            ? "DELETE /v1/kv/"
            : absl::StrCat("POST /v1/", ask.row().verb, "/");
    const std::string query =
        ask.has_ttl() ? absl::StrCat("?ttl=", kWalkTtlMs, "ms")
        : ask.stale() ? absl::StrCat(ask.has_key() ? "?" : "&", "stale=true")
                      : "";
    return ReactionToHttp(
        Https(ask.user, leader_, start + ask.key + query,
              ask.label.IsConditional() ? "If-Match: \"1\"\r\n" : "",
              ask.row().takes_value ? "1" : ""));
  }
  std::optional<Reaction> HttpBatch(const Ask& ask) {
    if (ask.stale() || !ask.has_key()) return std::nullopt;
    nlohmann::json item = {{"op", ask.row().verb}, {"key", ask.key}};
    if (ask.row().takes_value) item["value"] = "1";
    if (ask.label.IsConditional()) item["if_version"] = 1;
    if (ask.has_ttl()) item["ttl_ms"] = kWalkTtlMs;
    return ReactionToHttp(
        Https(ask.user, follower_, "POST /v1/batch", "",
              absl::StrCat(R"({"operations":[)", item.dump(), "]}")));
  }

  // Sends the requests whose label is `wanted`, each with a key of its own,
  // through all front ends. Those that wait for a deadline run at once.
  void Expect(const std::function<bool(kv::Label)>& wanted, const Ask& how,
              Verdict verdict, const std::string& text = "") {
    const std::pair<const char*, FrontEnd> front_ends[] = {
        {"lib", &ActionTableTest::Library},
        {"unary", &ActionTableTest::ForwardedGrpc},
        {"stream", &ActionTableTest::GrpcStream},
        {"route", &ActionTableTest::HttpRoute},
        {"batch", &ActionTableTest::HttpBatch}};
    std::vector<std::pair<std::string, std::future<std::optional<Reaction>>>>
        calls;
    for (const kv::Label label : kv::AllLabels()) {
      if (!IsForClients(label) || !wanted(label)) continue;
      for (const auto& [name, front_end] : front_ends) {
        Ask ask = how;
        ask.label = label;
        ask.with_ttl = how.with_ttl && TakesTtl(label);
        absl::StrAppend(&ask.key, name, label.index());
        calls.emplace_back(
            absl::StrCat(label.name(), " by ", name, " as ", ask.user),
            std::async(std::launch::deferred, front_end, this, ask));
      }
    }
    ASSERT_FALSE(calls.empty());
    for (auto& [name, call] : calls) {
      const std::optional<Reaction> reaction = call.get();
      if (!reaction) continue;
      EXPECT_EQ(reaction->verdict, verdict) << name << ": " << reaction->text;
      EXPECT_THAT(reaction->text, ::testing::HasSubstr(text)) << name;
    }
  }
  // The line of kv739_frontend_requests_total, without its name.
  std::string Counted(int server, const char* front_end, const char* status) {
    const std::string page = Https("op", server, "GET /metrics");
    const std::string name =
        absl::StrCat("kv739_frontend_requests_total{frontend=\"", front_end,
                     "\",status=\"", status, "\"} ");
    const size_t start = page.find(name);
    if (start == std::string::npos) return "missing";
    const size_t value = start + name.size();
    return page.substr(value, page.find('\n', value) - value);
  }

  const Certificates certificates_;
  std::map<std::string, std::unique_ptr<Client>> clients_;  // by user
  int leader_ = 0;
  int follower_ = 0;
};

TEST_F(ActionTableTest, EveryActionObeysTheSameRulesOnEveryFrontEnd) {
  ASSERT_TRUE(Eventually([&] {
    const auto map = cluster().NewestMap();
    return map.ok() && map->feature_level() == kv::kFeatureLevel;
  }));
  ASSERT_NO_FATAL_FAILURE(Connect());

  // The leader executes its own HTTP requests without a connection to itself.
  EXPECT_THAT(Https("writer", leader_, "PUT /v1/kv/app/first", "", "1"),
              ::testing::StartsWith("HTTP/1.1 201"));
  EXPECT_EQ(Counted(leader_, "http", "ok"), "1");
  EXPECT_EQ(Counted(leader_, "native", "ok"), "0");

  const auto all = [](kv::Label) { return true; };
  const auto reads = [](kv::Label label) { return label.IsRead(); };
  const auto writes = [](kv::Label label) { return !label.IsRead(); };
  const auto with_keys = [](kv::Label label) {
    return label.action != kv::Action::kOpenSession;
  };
  Expect(all, {.user = "writer", .key = "app/"}, Verdict::kDone);
  Expect(TakesTtl, {.user = "writer", .key = "app/ttl/", .with_ttl = true},
         Verdict::kDone);
  Expect(reads, {.user = "reader", .key = "app/"}, Verdict::kDone);
  Expect(writes, {.user = "reader", .key = "app/"}, Verdict::kDenied,
         "does not have the role writer");
  Expect(with_keys, {.user = "writer", .key = "other/"}, Verdict::kDenied,
         "for this key");
  // The bounds of a range need not be keys.
  Expect(
      [&](kv::Label label) {
        return with_keys(label) && label.action != kv::Action::kRange;
      },
      {.user = "writer", .key = "app/" + std::string(kWalkKeyLimit, 'k')},
      Verdict::kInvalid, absl::StrCat("the limit is ", kWalkKeyLimit));
  for (const char* front_end : {"native", "grpc", "http"}) {
    for (const char* status : {"ok", "denied", "invalid_argument"}) {
      EXPECT_THAT(Counted(leader_, front_end, status),
                  ::testing::MatchesRegex("[1-9][0-9]*"))
          << front_end << " " << status;
    }
  }
  for (const kv::Label label : kv::AllLabels()) {
    if (!IsForClients(label)) continue;
    EXPECT_TRUE(Eventually([&] {
      return absl::StrContains(
          ReadFile(cluster().data_dir(leader_) + "/access.log"),
          absl::StrCat(R"("what":")", label.name(), "\""));
    })) << label.name();
  }

  // A new cluster has every action while its spare has never run.
  cluster().KillHardAll();
  for (int i = 0; i < cluster().size(); ++i) {
    std::filesystem::remove_all(cluster().data_dir(i));
  }
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cluster().Restart(i).ok());
  ASSERT_NO_FATAL_FAILURE(Connect());
  Expect(all, {.user = "writer", .key = "app/"}, Verdict::kDone);
}

}  // namespace
}  // namespace kv739::test
