// What requests cost their namespaces, and which ones a rate limit rejects.
#include "server/request/namespace_accounts.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "kv/request/feed.h"
#include "kv/request/frames.h"
#include "kv/request/range.h"
#include "kv/request/transaction.h"
#include "server/request/dispatcher.h"

namespace kv739::server {
namespace namespace_accounts_test {
namespace {

using kv::Action;
using ::testing::HasSubstr;

constexpr uint64_t kMilli = 1'000'000;

kv::Request Get(std::string key) { return {{Action::kGet, std::move(key)}}; }

kv::Result ValueOf(size_t bytes) {
  kv::Result result;
  result.value.resize(bytes);
  return result;
}

class Accounts : public ::testing::Test {
 protected:
  Accounts() {
    dispatcher_.Start([this](std::vector<Operation> operations) {
      SettleCharge(operations.at(0).charge, result_);
      scan_ = operations.at(0).scan;
    });
    map_.namespaces = {{{.name = "a", .prefix = "a/"}},
                       {{.name = "b", .prefix = "b/"}}};
    Limit({});
  }

  void Limit(kv::Usage per_second) {
    map_.namespaces[0].max_per_second = per_second;
    Follow();
  }
  void Follow() {
    ++map_.epoch;
    dispatcher_.accounts().Follow(map_);
  }
  // Whether it is admitted. It is then answered with `result`.
  bool Send(const kv::Request& request, kv::Result result = {}) {
    Operation operation{request};
    operation.start_nanos = now_;
    result_ = std::move(result);
    rejection_ = dispatcher_.Add(sender_, std::move(operation), &batch_);
    dispatcher_.Submit(&batch_);
    return !rejection_;
  }
  NamespaceAccount::Report Of(const std::string& name) const {
    for (const auto& report : dispatcher_.accounts().Used(now_)) {
      if (report.name == name) return report;
    }
    return {};
  }

  Dispatcher dispatcher_{std::make_shared<Access>()};
  Dispatcher::Batch batch_;
  Sender sender_{.free = true};
  kv::ClusterMap map_;
  uint64_t now_ = 1000 * kMilli;
  kv::Result result_;
  std::optional<kv::Result> rejection_;
  std::shared_ptr<const kv::ScanRequest> scan_;  // as it was last admitted
};

TEST_F(Accounts, ARequestCostsItsKeysAndBytesInBothDirections) {
  Send(Get("a/1"), ValueOf(100));
  Send({{Action::kPut, "b/1", "12345"}});
  Send(Get("c"));
  EXPECT_EQ(Of("a").total.keys, 1u);
  EXPECT_EQ(Of("a").total.bytes, 103u);
  EXPECT_EQ(Of("b").total.bytes, 8u);
  EXPECT_EQ(Of("").total.keys, 1u);
}

TEST_F(Accounts, TheFirstKeyOfATransactionPaysForAll) {
  kv::Transaction puts;
  puts.branches[kv::kThen] = {
      {Action::kPut, "a/1"}, {Action::kPut, "b/1"}, {Action::kPut, "b/2"}};
  kv::Request request{{Action::kTransaction, "a/1"}};
  request.SetBody(puts);
  Send(request);
  EXPECT_EQ(Of("a").total.keys, 3u);
  EXPECT_EQ(Of("b").total.keys, 0u);
}

TEST_F(Accounts, AKeyThatIsOnlyReadDoesNotPayForWrites) {
  for (const kv::Branch branch : kv::kBranches) {
    kv::Transaction mixed;
    mixed.branches[kv::kThen] = {{Action::kGet, "a/1"}};
    mixed.branches[branch].push_back({Action::kPut, "b/1"});
    kv::Request request{{Action::kTransaction, "a/1"}};
    request.SetBody(mixed);
    Send(request);
  }
  EXPECT_EQ(Of("a").total.keys, 0u);
  EXPECT_EQ(Of("b").total.keys, 2u + 1);
}

TEST_F(Accounts, ACountCostsTheKeysThatItHasCounted) {
  kv::Result counted;
  counted.page = std::make_shared<kv::ScanPage>();
  counted.page->count = 16'000;
  Send(kv::RangeRequest({.from = "a/x", .counts = true}), counted);
  EXPECT_EQ(Of("a").total.keys, 1u + 1000);
}

TEST_F(Accounts, AScansPageIsCutToOneSecondOfTheLimit) {
  const kv::Request scan = kv::ScanPageRequest({.prefix = "a/"});
  Send(scan);
  EXPECT_EQ(scan_->key_limit(), kv::kMaxScanKeys);
  Limit({.keys = 64, .bytes = 5000});
  Send(scan);
  EXPECT_EQ(scan_->key_limit(), 64u);
  EXPECT_EQ(scan_->byte_limit(), 5000u);
  Send(kv::ScanPageRequest({.prefix = "a/", .max_keys = 3}));
  EXPECT_EQ(scan_->key_limit(), 3u);
  Send(kv::RangeRequest({.from = "a/"}));
  EXPECT_EQ(scan_->key_limit(), kv::kMaxScanKeys);
}

TEST_F(Accounts, APageCostsTheSlotsThatItsLeaderHasSearched) {
  kv::Result sent;
  sent.page = std::make_shared<kv::ScanPage>();
  sent.page->entries.resize(2);
  sent.page->seeks = 700;
  sent.page->sends_seeks = true;
  std::string frame;
  kv::AppendResult(sent, &frame);
  kv::Reader in(frame);
  kv::Result received;
  ASSERT_TRUE(kv::ReadResult(&in, &received));
  Send(kv::RangeRequest({.from = "a/x"}), received);
  EXPECT_EQ(Of("a").total.keys, 1u + 2 + 700);
}

TEST_F(Accounts, TenTimesTheLimitGetsTheLimit) {
  Limit({.keys = 100});
  int admitted = 0;
  for (int n = 0; n < 20'000; ++n, now_ += kMilli) {
    dispatcher_.accounts().Tick(now_);
    admitted += Send(Get("a/1")) ? 1 : 0;
    ASSERT_TRUE(Send(Get("b/1")));
  }
  EXPECT_NEAR(admitted, 100 * 21, 2);  // the bucket was full
  EXPECT_NEAR(Of("a").per_second.keys, 100, 1);
  EXPECT_NEAR(Of("a").per_second.limited, 900, 1);
}

TEST_F(Accounts, LaterRequestsPayForALargeResult) {
  Limit({.bytes = 1000});
  EXPECT_TRUE(Send(Get("a/1"), ValueOf(5000)));
  now_ += 3900 * kMilli;
  ASSERT_FALSE(Send(Get("a/1")));
  EXPECT_EQ(rejection_->code, kv::Code::kOverloaded);
  EXPECT_EQ(rejection_->subcode, kv::Subcode::kOverLimit);
  EXPECT_THAT(rejection_->message,
              HasSubstr("namespace a is over its limit of 1000 bytes"));
  EXPECT_NEAR(static_cast<double>(rejection_->ttl_ms), 103, 1);
  now_ += 200 * kMilli;
  EXPECT_TRUE(Send(Get("a/1")));
}

TEST_F(Accounts, ARedirectIsRefunded) {
  Limit({.keys = 1});
  for (int n = 0; n < 3; ++n) {
    EXPECT_TRUE(Send(Get("a/1"), kv::Failure(kv::Code::kNotLeader, "")));
  }
  EXPECT_EQ(Of("a").total.keys, 0u);
}

TEST_F(Accounts, OnlyTheFirstServerCountsARequest) {
  Limit({.keys = 1});
  for (const Sender& sender :
       {Sender{.free = true, .billing = Billing::kNone},
        Sender{.free = true, .forwarded = true},
        Sender{.front_end = FrontEnd::kRedis, .free = true}}) {
    sender_ = sender;
    EXPECT_TRUE(Send(Get("a/1")));
    EXPECT_TRUE(Send(Get("a/1")));
  }
  EXPECT_EQ(Of("a").total.keys, 0u);
}

TEST_F(Accounts, ALockOutlastsTenMinutesOfDebt) {
  Limit({.bytes = 1});
  Send(Get("a/1"), ValueOf(1'000'000));
  kv::Request release{{Action::kDelete, "a/lock"}};
  release.options.Set(kv::Option::kIfVersion, 7);
  for (int second = 0; second < 600; ++second, now_ += 1000 * kMilli) {
    ASSERT_FALSE(Send({{Action::kDelete, "a/1"}}));
    ASSERT_TRUE(Send({{Action::kTouch, "a/lock"}}));
    ASSERT_TRUE(Send({{Action::kQueue, "a/lock"}}));
    ASSERT_TRUE(Send({{Action::kWatch, "a/"}}));
    ASSERT_TRUE(Send(release));
  }
  EXPECT_EQ(Of("a").total.keys, 1u + 3 * 600);
}

TEST_F(Accounts, ExemptRequestsNeitherCauseNorPayADebt) {
  Limit({.keys = 10, .bytes = 1000});
  const kv::Request touch{{Action::kTouch, "a/lock"}};
  for (int n = 0; n < 500; ++n) ASSERT_TRUE(Send(touch, ValueOf(100)));
  EXPECT_EQ(Of("a").total.keys, 500u);
  EXPECT_FALSE(Send(Get("a/1")));
  now_ += kMilli;
  EXPECT_TRUE(Send(Get("a/1")));
  for (int n = 0; n < 500; ++n) {
    ASSERT_TRUE(Send(touch, kv::Failure(kv::Code::kNotLeader, "")));
  }
  EXPECT_FALSE(Send(Get("a/1")));
}

TEST_F(Accounts, OnlyAPollWithEventsIsCounted) {
  Limit({.keys = 1});
  kv::Result polled;
  kv::AppendFeedAnswer({.map_epoch = 1, .serial = 9}, &polled.value);
  for (int n = 0; n < 30; ++n) Send({{Action::kWatch, "a/"}}, polled);
  EXPECT_EQ(Of("a").total.keys, 0u);
  EXPECT_TRUE(Send(Get("a/1")));
  std::string event;
  kv::AppendFeedEvent({.key = "a/1"}, &event);
  kv::AppendAnsweredEvent(9, event, &polled.value);
  Send({{Action::kWatch, "a/"}}, polled);
  EXPECT_EQ(Of("a").total.keys, 2u);
}

TEST_F(Accounts, BackupsAndRestoresAreNotCounted) {
  kv::Request restored{{Action::kPut, "a/1"}};
  restored.restore = 1;
  Send(restored);
  Send({{Action::kBackup, "a/"}});
  EXPECT_TRUE(dispatcher_.accounts().Used(now_).empty());
}

TEST_F(Accounts, TheyFollowTheMap) {
  Limit({.keys = 1});
  EXPECT_TRUE(Send(Get("a/1")));
  Follow();
  EXPECT_FALSE(Send(Get("a/1")));
  Limit({.keys = 2});
  EXPECT_TRUE(Send(Get("a/1")));
  map_.namespaces.erase(map_.namespaces.begin());
  Follow();
  map_.namespaces.push_back({{.name = "c", .prefix = "c/"}});
  Follow();
  for (int n = 0; n < 3; ++n) EXPECT_TRUE(Send(Get("a/1")) && Send(Get("c/1")));
  EXPECT_EQ(Of("").total.keys, 3u);
  EXPECT_EQ(Of("c").total.keys, 3u);
  map_.namespaces.clear();
  Follow();
  EXPECT_FALSE(dispatcher_.accounts().any());
}

}  // namespace
}  // namespace namespace_accounts_test
}  // namespace kv739::server
