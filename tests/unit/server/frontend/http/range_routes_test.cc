// The routes for ranges and folders, and full namespaces, against a cluster
// that the test plays.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
#include "server/frontend/http/keys/batch_run.h"
#include "server/frontend/http/keys/transaction.h"
#include "server/frontend/http/request.h"
#include "server/frontend/http/routes.h"
#include "server/http/producer.h"
#include "tests/support/security/certificates.h"

namespace kv739::http_frontend {
namespace {

class RangeRoutesTest : public ::testing::Test, public server::CallForwarder {
 protected:
  using Route =
      std::function<void(const KeyClient&, const http::Request&, http::Reply)>;

  RangeRoutesTest() {
    map_->tokens = {{"ann",
                     HashToken("secret"),
                     {{Role::kWriter, "a/"}, {Role::kReader, "r/"}},
                     0}};
  }

  void Forward(server::ForwardedCall call) override {
    calls_.push_back(std::move(call));
  }
  void Fill(const std::string& prefix, int count) {
    for (int n = 0; n < count; ++n) {
      keys_.insert(absl::StrCat(prefix, 10'000 + n));
    }
  }

  // The route of the table, which makes its own client.
  Route Row(const std::string& method, const std::string& path) {
    for (const http_frontend::Route& row : ApiRoutes(&services_, {})) {
      if (row.method != method || row.path != path) continue;
      return [row](const KeyClient&, const http::Request& request,
                   http::Reply reply) { row.Run(request, std::move(reply)); };
    }
    return nullptr;
  }

  void Begin(const Route& route, const std::string& query) {
    http::Request request;
    request.path = "/v1/kv/a/k";
    request.query = query;
    request.caller = access_->OfToken("secret").value();
    request.response_memory = std::make_shared<http::MemoryBudget>(1 << 20);
    response_.reset();
    route({&dispatcher_, request}, request,
          [this](http::Response response) { response_ = std::move(response); });
    if (response_ && response_->producer) response_->producer->Start([] {});
  }
  // Answers the oldest request.
  void Step(kv::Code code = kv::Code::kOk) {
    ASSERT_FALSE(calls_.empty());
    const server::ForwardedCall call = std::move(calls_.front());
    calls_.pop_front();
    call.caller->Deliver(code == kv::Code::kOk ? Execute(call.operation)
                                               : kv::Failure(code, "why"));
  }
  http::Response End(kv::Code code = kv::Code::kOk) {
    while (!calls_.empty()) Step(code);
    const http::Response& response = response_.value();
    return response.producer ? response.producer->Next(false).response.value()
                             : response;
  }
  int StatusOf(const Route& route, const std::string& query,
               kv::Code code = kv::Code::kOk) {
    Begin(route, query);
    return End(code).status;
  }
  Json Folders(const std::string& query) {
    Begin(Row("GET", "/v1/folders"), query);
    return Json::parse(End().body);
  }

  std::set<std::string> keys_;
  kv::RangeMethod method_ = kv::RangeMethod::kAllSlots;
  int pages_ = 0;
  size_t keys_read_ = 0;
  std::deque<server::ForwardedCall> calls_;
  std::optional<http::Response> response_;

 private:
  kv::ScanPage PageOf(const kv::ScanRequest& range) {
    kv::ScanPage page;
    page.method = method_;
    for (auto key = keys_.lower_bound(range.from);
         key != keys_.end() && (range.to.empty() || *key < range.to); ++key) {
      page.more = page.entries.size() == range.key_limit();
      if (page.more) {
        page.next_from = *key;
        break;
      }
      page.entries.push_back({.key = *key});
    }
    ++pages_;
    keys_read_ += page.entries.size();
    return page;
  }
  kv::Result Execute(const kv::Request& request) {
    kv::Result result;
    if (request.IsPaged()) {
      result.page = std::make_shared<kv::ScanPage>(PageOf(*request.scan));
    } else if (request.IsTransaction()) {
      const kv::Transaction transaction = *request.As<kv::Transaction>();
      kv::BranchOutcome outcome;
      outcome.results.reserve(transaction.branches[kv::kThen].size());
      for (const kv::Step& step : transaction.branches[kv::kThen]) {
        outcome.results.push_back({.found = keys_.erase(step.key) == 1});
      }
      result = kv::ResultOfTransaction(kv::kThen, outcome);
    }
    return result;
  }

  const test::TestCa ca_;
  const std::shared_ptr<kv::ClusterMap> map_ =
      std::make_shared<kv::ClusterMap>();
  const std::shared_ptr<server::Access> access_ =
      std::make_shared<server::Access>(
          server::TlsMode::kRequire,
          TlsContext::Make(ca_.Make("server")).value(),
          [this] { return map_; });
  const server::Dispatcher dispatcher_{access_, this};
  Services services_{{}, {access_, &dispatcher_, [this] { return map_; }}};

 protected:
  const Route get_ = Row("GET", "/v1/range");
  const Route count_ = Row("GET", "/v1/range/count");
  const Route delete_ = Row("DELETE", "/v1/range");
};

TEST_F(RangeRoutesTest, ARoleMustCoverTheWholeRange) {
  for (const Route& route : {get_, count_}) {
    for (const char* query : {"prefix=r/", "from=r/&to=r0", "prefix=r/&to=z",
                              "prefix=r/&from=z", "prefix=r/&to=b"}) {
      EXPECT_EQ(StatusOf(route, query), 200) << query;
    }
    for (const char* query : {"", "prefix=r", "from=r/", "from=a/&to=r0"}) {
      EXPECT_EQ(StatusOf(route, query), 403) << query;
    }
  }
  EXPECT_EQ(StatusOf(delete_, "prefix=a/"), 200);
  EXPECT_EQ(StatusOf(delete_, "prefix=r/"), 403) << "though it is empty";
  EXPECT_EQ(StatusOf(delete_, "from=a/&unbounded=true"), 403);
}

TEST_F(RangeRoutesTest, ADeletionNeedsItsBounds) {
  Fill("a/", 1);
  for (const char* query :
       {"", "prefix=", "prefx=a/", "from=a/", "to=a0", "from=&to=a0",
        "prefix=a/&to=", "unbounded", "unbounded=", "unbounded=false",
        "from=a/2&to=a/1", "prefix=a/&limit=1", "prefix=a/&cursor=null",
        "prefix=a/&cursor=00", "prefix=a/&cursor=7a", "prefix=a/&stale"}) {
    EXPECT_EQ(StatusOf(delete_, query), 400) << query;
  }
  EXPECT_EQ(pages_, 0);
}

TEST_F(RangeRoutesTest, AJobEndsWithItsPageWhenTheClientHangsUp) {
  Fill("a/", 2500);
  Begin(delete_, "prefix=a/");
  response_.value().producer->OnHangUp();
  Json part = Json::parse(End().body);
  EXPECT_EQ(part["deleted"], 1000);
  EXPECT_EQ(part["more"], true);
  EXPECT_EQ(part["next_key"], "a/11000");
  EXPECT_EQ(keys_.size(), 1500u);

  Begin(delete_, "prefix=a/&cursor=" + part["cursor"].get<std::string>());
  EXPECT_EQ(calls_.at(0).operation.scan->from, "a/11000");
  response_.reset();
  EXPECT_FALSE(calls_.at(0).caller->IsAwaited());
  Step();
  EXPECT_TRUE(calls_.empty());
  EXPECT_EQ(keys_.size(), 1500u);
}

TEST_F(RangeRoutesTest, AFailureAfterSomeWorkSaysWhereToContinue) {
  Fill("a/", 3500);
  EXPECT_EQ(StatusOf(delete_, "prefix=a/", kv::Code::kTimeout), 503);

  Begin(count_, "prefix=a/");
  Step();
  Json part = Json::parse(End(kv::Code::kTimeout).body);
  EXPECT_EQ(part["count"], 1000);
  EXPECT_EQ(part["next_key"], "a/11000");

  Begin(delete_, "prefix=a/");
  Step();
  EXPECT_EQ(End(kv::Code::kUnknown).status, 504);
}

TEST_F(RangeRoutesTest, FoldersComeOnceAndLargeOnesAreSkipped) {
  constexpr int kFolders = 20;
  for (int n = 0; n < kFolders; ++n) {
    Fill(absl::StrCat("a/", 10 + n, "/"), 1200);
  }
  for (const kv::RangeMethod method :
       {kv::RangeMethod::kAllSlots, kv::RangeMethod::kIndex}) {
    method_ = method;
    keys_read_ = 0;
    int listed = 0;
    int requests = 0;
    for (Json cursor = ""; !cursor.is_null(); ++requests) {
      pages_ = 0;
      Json page = Folders("prefix=a/&cursor=" + cursor.get<std::string>());
      EXPECT_LE(pages_, kv::IsSlow(method) ? 16 : kFolders + 1);
      for (Json& folder : page["folders"]) {
        EXPECT_EQ(folder["name"], absl::StrCat("a/", 10 + listed++, "/"));
        EXPECT_EQ(folder["exact"], false);
      }
      cursor = page["cursor"];
    }
    EXPECT_EQ(listed, kFolders);
    EXPECT_LE(keys_read_, static_cast<size_t>(
                              1000 * requests +
                              kFolders * (kv::IsSlow(method) ? 1000 : 100)));
  }
}

TEST_F(RangeRoutesTest, AFolderAtTheEndOfItsPrefixEndsTheListing) {
  Fill("a/\xff", 1200);
  Json page = Folders("prefix=a/&delimiter=%ff");
  EXPECT_EQ(page["folders"].size(), 1u);
  EXPECT_EQ(page["more"], false);
}

TEST_F(RangeRoutesTest, AFullNamespaceIsInsufficientStorage) {
  const kv::Request put = KeyRequest(kv::Action::kPut, "a/1", "v");
  const Route transaction = [&](const KeyClient& client, const http::Request&,
                                http::Reply reply) {
    kv::Transaction puts;
    puts.branches[kv::kThen].push_back(put);
    RunTransaction(client, puts, std::move(reply));
  };
  const Route batch = [&](const KeyClient& client, const http::Request& request,
                          http::Reply reply) {
    RunBatch(client, {put, put}, request.response_memory, std::move(reply));
  };
  for (const Route& route : {Row("PUT", "/v1/kv/{key}"), transaction, batch}) {
    Begin(route, "");
    const http::Response response = End(kv::Code::kOverQuota);
    EXPECT_EQ(response.status, 507);
    EXPECT_EQ(Json::parse(response.body)["code"], "over_quota");
  }
  Begin(batch, "");
  Step();
  Json results = Json::parse(End(kv::Code::kOverQuota).body)["results"];
  EXPECT_EQ(results[0]["code"], "ok");
  EXPECT_EQ(results[1]["code"], "over_quota");
}

}  // namespace
}  // namespace kv739::http_frontend
