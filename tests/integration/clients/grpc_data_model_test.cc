// Time to live, transactions, watch, ranges and session reads over plain gRPC,
// in several groups.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/grpc_requests.h"
#include "tests/support/process/scrape.h"

namespace kv739::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

class GrpcDataModelTest : public ::testing::Test {
 protected:
  using Step = v1::ExecuteRequest;
  using Stub = v1::KeyValue::Stub;
  static constexpr int kGroups = 3;
  // Enough keys to span several groups.
  static constexpr int kSpread = 16;

  static void SetUpTestSuite() {
    cluster_ = new Cluster(
        {.groups_per_five = kGroups,
         .settings = absl::StrCat(
             kTestSettings, "watch: {keep_bytes: 64KiB, cache_bytes: 64KiB}\n"),
         .failed = ProgramFailed});
    const absl::Status started = cluster_->Start();
    ASSERT_TRUE(started.ok()) << started.message();
    ASSERT_TRUE(Eventually([] {
      const auto map = cluster_->NewestMap();
      return map.ok() && map->feature_level() == kv::kFeatureLevel;
    }));
  }
  static void TearDownTestSuite() { delete std::exchange(cluster_, nullptr); }

  template <typename Request, typename Response>
  static grpc::Status Try(grpc::Status (Stub::*method)(grpc::ClientContext*,
                                                       const Request&,
                                                       Response*),
                          Request request, Response* response) {
    grpc::ClientContext context;
    SetDeadline(context);
    if constexpr (requires { request.forward(); }) request.set_forward(true);
    return (*cluster_->KeyValueStub(0).*method)(&context, request, response);
  }
  template <typename Request, typename Response>
  static Response Call(grpc::Status (Stub::*method)(grpc::ClientContext*,
                                                    const Request&, Response*),
                       const Request& request) {
    Response response;
    const grpc::Status status = Try(method, request, &response);
    EXPECT_TRUE(status.ok()) << status.error_message();
    return response;
  }
  static v1::ExecuteResponse Do(Step::Action action, const std::string& key,
                                const std::string& value = "",
                                uint64_t ttl_ms = 0) {
    Step request = ExecuteOf(action, key, value);
    if (ttl_ms != 0) request.set_ttl_ms(ttl_ms);
    return Call(&Stub::Execute, request);
  }
  static std::vector<Step> Spread(Step::Action action,
                                  const std::string& prefix,
                                  const std::string& value = "") {
    std::vector<Step> steps(kSpread);
    for (int n = 0; n < kSpread; ++n) {
      steps[n] = ExecuteOf(action, absl::StrCat(prefix, n), value);
    }
    return steps;
  }
  // "PUT key value", and "listed" in front of it for a listing.
  static std::vector<std::string> Texts(
      const std::vector<v1::WatchEvent>& events) {
    std::vector<std::string> texts;
    texts.reserve(events.size());
    for (const v1::WatchEvent& event : events) {
      std::string text = absl::StrCat(event.listed() ? "listed " : "",
                                      v1::WatchEvent::Kind_Name(event.kind()));
      if (!event.key().empty()) absl::StrAppend(&text, " ", event.key());
      if (!event.value().empty()) absl::StrAppend(&text, " ", event.value());
      texts.push_back(std::move(text));
    }
    return texts;
  }
  // Of all servers and groups.
  static double Total(const std::string& metric) {
    double total = 0;
    for (int server = 0; server < cluster_->size(); ++server) {
      for (const auto& [group, members] : cluster_->groups()) {
        total += ScrapeMetric(cluster_->metrics_port(server),
                              absl::StrCat(metric, "{group=\"", group, "\"}"));
      }
    }
    return total;
  }

  static inline Cluster* cluster_ = nullptr;
};

TEST_F(GrpcDataModelTest, EveryReadReturnsTheTimeToLive) {
  const uint64_t version = Do(Step::PUT, "ttl/a", "1", 600'000).version();
  const v1::ExecuteResponse read = Do(Step::GET, "ttl/a");
  EXPECT_GT(read.ttl_ms(), 500'000u);
  EXPECT_LE(read.ttl_ms(), 600'000u);
  EXPECT_NE(read.expiry(), 0u);

  v1::GetRequest get;
  get.set_key("ttl/a");
  EXPECT_GT(Call(&Stub::Get, get).ttl_ms(), 500'000u);
  EXPECT_EQ(Call(&Stub::Get, get).expiry(), read.expiry());
  v1::ScanRequest scan;
  scan.set_prefix("ttl/a");
  v1::ScanResponse page = Call(&Stub::Scan, scan);
  while (page.entries().empty() && page.more()) {
    scan.set_slot(page.next_slot());
    scan.set_from(page.next_from());
    page = Call(&Stub::Scan, scan);
  }
  ASSERT_EQ(page.entries_size(), 1);
  EXPECT_GT(page.entries(0).ttl_ms(), 500'000u);
  EXPECT_EQ(page.entries(0).expiry(), read.expiry());

  Step persist = ExecuteOf(Step::TOUCH, "ttl/a");
  persist.set_persist(true);
  EXPECT_TRUE(Call(&Stub::Execute, persist).found());
  EXPECT_EQ(Call(&Stub::Get, get).ttl_ms(), 0u);
  EXPECT_EQ(Call(&Stub::Get, get).version(), version);

  Do(Step::TOUCH, "ttl/a", "", 1);
  EXPECT_TRUE(Eventually([&] { return !Call(&Stub::Get, get).found(); }));
  EXPECT_TRUE(Eventually([] { return Total("kv739_expired_keys_total") > 0; }));
}

TEST_F(GrpcDataModelTest, ATransactionAcrossGroupsRunsOneOfItsLists) {
  const v1::TxnRequest create = TxnOf({"txn/0"}, Spread(Step::PUT, "txn/", "1"),
                                      Spread(Step::GET, "txn/"));
  const v1::TxnResponse written = Call(&Stub::Txn, create);
  EXPECT_TRUE(written.succeeded());
  const v1::TxnResponse read = Call(&Stub::Txn, create);
  EXPECT_FALSE(read.succeeded());
  ASSERT_EQ(written.results_size(), kSpread);
  ASSERT_EQ(read.results_size(), kSpread);
  for (int n = 0; n < kSpread; ++n) {
    EXPECT_EQ(read.results(n).value(), "1");
    EXPECT_EQ(read.results(n).version(), written.results(n).version());
  }
  EXPECT_GT(Total("kv739_transactions_across_groups_total"), 0);

  // One operation that cannot be done stops all of them.
  Do(Step::PUT, "txn/9", "text");
  v1::TxnResponse none;
  const grpc::Status status =
      Try(&Stub::Txn, TxnOf({}, Spread(Step::INCREMENT, "txn/")), &none);
  EXPECT_EQ(status.error_code(), grpc::OUT_OF_RANGE);
  EXPECT_THAT(status.error_message(), HasSubstr("then[9]"));
  EXPECT_EQ(Do(Step::GET, "txn/0").value(), "1");
}

TEST_F(GrpcDataModelTest, EachKindOfComparisonHoldsOrFails) {
  Do(Step::PUT, "cmp", "v", 600'000);
  const v1::ExecuteResponse stored = Do(Step::GET, "cmp");
  for (const bool holds : {true, false}) {
    std::vector<v1::Comparison> comparisons(4);
    comparisons[0].set_version(holds ? stored.version() : 0);
    comparisons[1].set_value(holds ? "v" : "");
    comparisons[2].set_expiry(holds ? stored.expiry() : 0);
    comparisons[3].set_exists(holds);
    for (v1::Comparison& comparison : comparisons) {
      comparison.set_key("cmp");
      v1::TxnRequest request = TxnOf({}, {ExecuteOf(Step::GET, "cmp")});
      *request.add_comparisons() = comparison;
      const v1::TxnResponse response = Call(&Stub::Txn, request);
      EXPECT_EQ(response.succeeded(), holds) << comparison.ShortDebugString();
      ASSERT_EQ(response.results_size(), holds ? 1 : 0);
      if (holds) {
        EXPECT_EQ(response.results(0).expiry(), stored.expiry());
      }
    }
  }
}

TEST_F(GrpcDataModelTest, ATransactionWithAWriteIdIsDoneOnce) {
  v1::TxnRequest request = TxnOf({}, Spread(Step::INCREMENT, "once/"));
  // A server that cannot serve a request names the group of its first key.
  v1::OpenSessionRequest open;
  v1::Error error;
  for (int server = 0; error.code() != v1::NOT_LEADER; ++server) {
    ASSERT_LT(server, cluster_->size());
    grpc::ClientContext context;
    SetDeadline(context);
    v1::ExecuteResponse response;
    cluster_->KeyValueStub(server)->Execute(
        &context, ExecuteOf(Step::GET, "once/0"), &response);
    error = ErrorOf(context);
  }
  open.set_group(error.group());
  request.mutable_id()->set_session(Call(&Stub::OpenSession, open).session());
  request.mutable_id()->set_sequence(1);
  const v1::TxnResponse first = Call(&Stub::Txn, request);
  ASSERT_EQ(first.results_size(), kSpread);
  EXPECT_EQ(first.results(kSpread - 1).value(), "1");

  // The retry goes over a stream, beside a transaction that only reads.
  v1::OperationBatch batch;
  batch.set_follows_slot_function(true);
  *batch.add_operations()->mutable_txn() = request;
  *batch.add_operations()->mutable_txn() =
      TxnOf({}, Spread(Step::GET, "once/"));
  batch.mutable_operations(1)->set_tag(1);
  grpc::ClientContext context;
  SetDeadline(context);
  const auto stream =
      cluster_->KeyValueStub(cluster_->WaitForLeader(error.group()))
          ->Stream(&context);
  ASSERT_TRUE(stream->Write(batch) && stream->WritesDone());
  std::map<uint64_t, v1::OperationResult> results;
  for (v1::ResultBatch some; stream->Read(&some);) {
    for (const auto& result : some.results()) results[result.tag()] = result;
  }
  EXPECT_EQ(results[0].error().message(), "");
  EXPECT_EQ(results[0].txn().DebugString(), first.DebugString());
  ASSERT_EQ(results[1].txn().results_size(), kSpread);
  for (const auto& result : results[1].txn().results()) {
    EXPECT_EQ(result.value(), "1");
  }
}

TEST_F(GrpcDataModelTest, ABadTransactionIsRejectedAndChangesNothing) {
  const auto add_unknown = [](google::protobuf::Message* message) {
    message->GetReflection()->MutableUnknownFields(message)->AddVarint(99, 1);
  };
  std::vector<std::pair<std::string, v1::TxnRequest>> cases;
  const auto add = [&cases](const char* message) {
    cases.emplace_back(message, TxnOf({"bad"}, {ExecuteOf(Step::PUT, "bad")},
                                      {ExecuteOf(Step::GET, "bad")}));
    return &cases.back().second;
  };
  add_unknown(add("field 99 of TxnRequest"));
  add_unknown(add("field 99 of WriteId")->mutable_id());
  add_unknown(add("if[0]: this server does not know field 99 of Comparison")
                  ->mutable_comparisons(0));
  add_unknown(add("else[0]: this server does not know field 99")
                  ->mutable_else_operations(0));
  add("if[1]: a comparison needs one of")->add_comparisons()->set_key("k");
  add("then[1]: this server does not know the action 0")->add_then_operations();
  add("else[0]: an operation in a transaction does not take id")
      ->mutable_else_operations(0)
      ->set_consistency(v1::STALE);
  add("then[0]: an operation in a transaction does not take a version")
      ->mutable_then_operations(0)
      ->set_if_version(0);
  add("then[0]: ")->mutable_then_operations(0)->set_ttl_ms(0);
  *add("then[1]: then[0] already writes")->add_then_operations() =
      ExecuteOf(Step::DELETE, "bad");
  add("the transaction is empty")->Clear();
  for (const auto& [message, request] : cases) {
    v1::TxnResponse response;
    const grpc::Status status = Try(&Stub::Txn, request, &response);
    EXPECT_EQ(status.error_code(), grpc::INVALID_ARGUMENT) << message;
    EXPECT_THAT(status.error_message(), HasSubstr(message));
  }
  EXPECT_FALSE(Do(Step::GET, "bad").found());
}

TEST_F(GrpcDataModelTest, AWatchOfAKeyGetsEveryKindOfChangeInOrder) {
  v1::WatchRequest request;
  request.set_key("one");
  GrpcWatch watch(cluster_->channel(1), request);
  ASSERT_TRUE(watch.status().ok()) << watch.status().error_message();
  Do(Step::PUT, "one more", "x");
  const uint64_t version = Do(Step::PUT, "one", "a", 600'000).version();
  Do(Step::APPEND, "one", "b");
  Do(Step::DELETE, "one");
  Do(Step::PUT, "one", "c");
  Do(Step::TOUCH, "one", "", 1);
  const std::vector<v1::WatchEvent> events = watch.Take(6);
  ASSERT_THAT(Texts(events),
              ElementsAre("PUT one a", "PUT one ab", "DELETE one", "PUT one c",
                          "TOUCHED one c", "EXPIRED one"));
  EXPECT_EQ(events[0].version(), version);
  EXPECT_GT(events[0].ttl_ms(), 500'000u);
  EXPECT_NE(events[0].expiry(), 0u);
  EXPECT_GT(Total("kv739_watch_subscriptions"), 0);
  EXPECT_GT(Total("kv739_watch_feed_bytes"), 0);
  EXPECT_TRUE(
      Eventually([] { return Total("kv739_watch_waiting_requests") > 0; }));
}

TEST_F(GrpcDataModelTest, ABadWatchIsRejected) {
  std::vector<v1::WatchRequest> requests(4, WatchOfPrefix("p"));
  requests[0].Clear();
  requests[1].set_key("");
  requests[2].set_cursor("nonsense");
  v1::WatchRequest::GetReflection()
      ->MutableUnknownFields(&requests[3])
      ->AddVarint(99, 1);
  for (const v1::WatchRequest& request : requests) {
    const GrpcWatch watch(cluster_->channel(1), request);
    EXPECT_EQ(watch.status().error_code(), grpc::INVALID_ARGUMENT)
        << request.ShortDebugString();
    EXPECT_EQ(ErrorOf(watch.context()).code(), v1::INVALID_ARGUMENT);
  }
}

TEST_F(GrpcDataModelTest, AnOldCursorIsGoneOrListsAgain) {
  v1::WatchRequest request;
  request.set_key("old");
  request.set_cursor(GrpcWatch(cluster_->channel(1), request).cursor());
  ASSERT_TRUE(Eventually([&] {
    Do(Step::PUT, "old", std::string(100'000, 'x'));
    GrpcWatch watch(cluster_->channel(1), request);
    if (!watch.Take(1).empty()) return false;
    EXPECT_EQ(watch.status().error_code(), grpc::OUT_OF_RANGE);
    EXPECT_EQ(ErrorOf(watch.context()).code(), v1::GONE);
    return true;
  }));
  Do(Step::PUT, "old", "last");
  request.set_relist(true);
  EXPECT_THAT(Texts(GrpcWatch(cluster_->channel(1), request).Take(3)),
              ElementsAre("RESET", "listed PUT old last", "SYNCED"));
}

TEST_F(GrpcDataModelTest, ARangeMergesAllGroupsInKeyOrder) {
  const std::string prefix("order\xff\0", 7);
  const std::vector<Step> puts = Spread(Step::PUT, prefix, "v");
  Call(&Stub::Txn, TxnOf({}, puts));
  Do(Step::PUT, "order\xff\x01", "outside");
  std::vector<std::string> sorted(puts.size());
  std::ranges::transform(puts, sorted.begin(), &Step::key);
  std::ranges::sort(sorted);
  for (const bool reverse : {false, true}) {
    v1::RangeRequest request;
    request.set_prefix(prefix);
    request.set_max_keys(5);
    request.set_reverse(reverse);
    std::vector<std::string> keys;
    for (bool more = true; more;) {
      const v1::RangeResponse page = Call(&Stub::Range, request);
      EXPECT_EQ(page.cost().method(), v1::RangeCost::INDEX);
      EXPECT_EQ(page.cost().advice(), "");
      for (const auto& entry : page.entries()) {
        EXPECT_EQ(entry.value(), "v");
        keys.insert(reverse ? keys.begin() : keys.end(), entry.key());
      }
      more = page.more();
      *(reverse ? request.mutable_to() : request.mutable_from()) =
          page.next_key();
    }
    EXPECT_EQ(keys, sorted);
  }

  v1::CountRangeRequest count;
  count.set_from("order\xff");
  count.set_to("order\xff\x02");
  EXPECT_EQ(Call(&Stub::CountRange, count).keys(), kSpread + 1u);
  v1::DeleteRangeRequest deletion;
  deletion.set_prefix(prefix);
  const v1::RangeJobResponse deleted = Call(&Stub::DeleteRange, deletion);
  EXPECT_EQ(deleted.keys(), uint64_t{kSpread});
  EXPECT_FALSE(deleted.more());
  EXPECT_EQ(Call(&Stub::CountRange, count).keys(), 1u);
}

TEST_F(GrpcDataModelTest, ABadRangeIsRejected) {
  const auto expect = [](const grpc::Status& status, const char* why) {
    EXPECT_EQ(status.error_code(), grpc::INVALID_ARGUMENT);
    EXPECT_THAT(status.error_message(), HasSubstr(why));
  };
  v1::RangeRequest range;
  v1::RangeResponse page;
  range.set_from("b");
  range.set_to("a");
  expect(Try(&Stub::Range, range, &page), "greater than `to`");
  range.set_prefix(std::string(kv::kMaxKeyBytes + 1, 'p'));
  expect(Try(&Stub::Range, range, &page), "the prefix has");

  v1::DeleteRangeRequest deletion;
  v1::RangeJobResponse deleted;
  expect(Try(&Stub::DeleteRange, deletion, &deleted), "unbounded");
  deletion.set_from("\xff\xff");
  expect(Try(&Stub::DeleteRange, deletion, &deleted), "unbounded");
  deletion.set_unbounded(true);
  EXPECT_EQ(Call(&Stub::DeleteRange, deletion).keys(), 0u);
  ASSERT_TRUE(deletion.MergeFromString("\x60\x01"));
  expect(Try(&Stub::DeleteRange, deletion, &deleted), "field 12");
}

TEST_F(GrpcDataModelTest, ASessionReadSeesItsWritesAtEveryServer) {
  Step get = ExecuteOf(Step::GET, "session");
  get.set_forward(true);
  for (const Step::Action action : {Step::PUT, Step::DELETE}) {
    get.set_at_least(Do(action, "session").version());
    for (int server = 0; server < cluster_->size(); ++server) {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::ExecuteResponse read;
      ASSERT_TRUE(
          cluster_->KeyValueStub(server)->Execute(&context, get, &read).ok());
      EXPECT_EQ(read.found(), action == Step::PUT);
      EXPECT_GE(read.read_floor(), get.at_least());
      get.set_at_least(read.read_floor());
    }
  }
  // No replica has reached this version, so the leader responds.
  get.set_at_least(UINT64_MAX - 1);
  EXPECT_FALSE(Call(&Stub::Execute, get).found());

  get.set_forward(false);
  get.set_at_least(0);
  v1::TxnResponse results;
  EXPECT_THAT(Try(&Stub::Txn, TxnOf({}, {get}), &results).error_message(),
              HasSubstr("at_least"));
  get.set_action(Step::PUT);
  v1::ExecuteResponse written;
  EXPECT_THAT(Try(&Stub::Execute, get, &written).error_message(),
              HasSubstr("at_least"));
}

// Last, because it stops a server.
TEST_F(GrpcDataModelTest, AWatchListsAndResumesOnAnotherServer) {
  Do(Step::PUT, "app/a", "1");
  Do(Step::PUT, "app/b", "2");
  v1::WatchRequest request = WatchOfPrefix("app/");
  request.set_list(true);
  GrpcWatch watch(cluster_->channel(4), request);
  EXPECT_THAT(Texts(watch.Take(3)),
              UnorderedElementsAre("listed PUT app/a 1", "listed PUT app/b 2",
                                   "SYNCED"));
  Call(&Stub::Txn, TxnOf({}, Spread(Step::PUT, "app/", "v")));
  EXPECT_EQ(watch.Take(kSpread).size(), size_t{kSpread});

  cluster_->Terminate(4);
  EXPECT_THAT(watch.Take(1), ::testing::IsEmpty());
  EXPECT_EQ(watch.status().error_code(), grpc::UNAVAILABLE);
  EXPECT_EQ(cluster_->WaitExit(4), 0);
  Do(Step::DELETE, "app/a");
  request.set_cursor(watch.cursor());
  EXPECT_THAT(Texts(GrpcWatch(cluster_->channel(1), request).Take(1)),
              ElementsAre("DELETE app/a"));
}

}  // namespace
}  // namespace kv739::test
