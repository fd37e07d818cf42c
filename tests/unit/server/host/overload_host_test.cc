// A leader that gets more writes than it can commit.
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
#include "server/host/host.h"
#include "tests/support/host_cluster.h"

namespace kv739::server {
namespace {

class OverloadedHost : public ::testing::Test {
 protected:
  static constexpr uint64_t kMilli = 1'000'000;
  static constexpr uint64_t kOwner = 7;

  OverloadedHost() {
    EXPECT_TRUE(cluster_.Change(kv::RaiseLevel{kv::kFeatureLevel, 0, 77}).ok());
    cluster_.Tick(20);
    Operation open;
    open.action = kv::Action::kOpenSession;
    open.group = testing::kGroup;
    open.session_caller.id = kOwner;
    session_ = Of(Submit(std::move(open))).session;
  }

  uint64_t Submit(Operation operation, uint64_t timeout_ms = 5000) {
    operation.tag = ++last_tag_;
    operation.start_nanos = cluster_.clock().MonotonicNanos();
    operation.deadline_nanos = operation.start_nanos + timeout_ms * kMilli;
    cluster_.Submit(leader_, std::move(operation));
    return last_tag_;
  }
  // Returns the tag of the last one.
  uint64_t Flood(int writes, uint64_t timeout_ms = 5000) {
    for (int n = 0; n < writes; ++n) {
      Submit(testing::Put("flood", std::string(4000, 'v')), timeout_ms);
    }
    return last_tag_;
  }
  Operation InSession(Operation write, kv::Sequence sequence) const {
    write.session = session_;
    write.session_caller.id = kOwner;
    write.sequence = sequence;
    write.floor = 1;
    return write;
  }
  static Operation LargeTransaction() {
    kv::Transaction transaction;
    for (int n = 0; n < 250; ++n) {
      transaction.branches[kv::kThen].push_back(
          {kv::Action::kPut, absl::StrCat("large", n), std::string(4000, 'v')});
    }
    return Operation{*kv::TransactionRequest(transaction)};
  }

  // Heartbeats go on, but nothing is committed.
  void StallFollowers(bool stalled) {
    for (int node = 0; node < cluster_.size(); ++node) {
      cluster_.StallLog(node, stalled && node != leader_);
    }
    cluster_.Settle();
  }
  void Pass(uint64_t ms) {
    const uint64_t end = cluster_.clock().MonotonicNanos() + ms * kMilli;
    while (cluster_.clock().MonotonicNanos() < end) cluster_.Tick();
  }
  ReplicaStats Stats() { return cluster_.Stats(leader_).replicas.front(); }
  bool Has(uint64_t tag) { return cluster_.answers()->Has(tag); }
  const kv::Result& Of(uint64_t tag) { return cluster_.answers()->Of(tag); }

  testing::HostCluster cluster_{3};
  const int leader_ = cluster_.ElectLeader(testing::kGroup);
  uint64_t last_tag_ = 2'000'000;  // above the cluster's own
  kv::SessionId session_ = 0;
};

TEST_F(OverloadedHost, ARetryJoinsItsFirstAttempt) {
  cluster_.Call(testing::Put("k", "old"));
  StallFollowers(true);
  const raft::Index before = Stats().core.last_index;
  const uint64_t first = Submit(InSession(testing::Put("k", "new"), 1));
  const uint64_t retry = Submit(InSession(testing::Put("k", "new"), 1));
  const uint64_t large = Submit(InSession(LargeTransaction(), 2));
  const uint64_t large_retry = Submit(InSession(LargeTransaction(), 2));
  StallFollowers(false);
  EXPECT_EQ(Stats().core.last_index, before + 2);
  EXPECT_EQ(Of(retry).value, "old");
  EXPECT_EQ(Of(retry).version, Of(first).version);
  ASSERT_TRUE(Of(large_retry).ok());
  EXPECT_EQ(*Of(large_retry).transaction, *Of(large).transaction);
}

TEST_F(OverloadedHost, RetriesJoinHoweverManyWritesAreInFlight) {
  constexpr kv::Sequence kInFlight = 3000;
  StallFollowers(true);
  const raft::Index before = Stats().core.last_index;
  for (kv::Sequence n = 0; n < 2 * kInFlight; ++n) {
    Submit(InSession(testing::Put("k", "v"), n % kInFlight + 1));
  }
  StallFollowers(false);
  Pass(200);
  EXPECT_EQ(Stats().core.last_index, before + kInFlight);
  EXPECT_EQ(Of(last_tag_).version, Of(last_tag_ - kInFlight).version);
}

TEST_F(OverloadedHost, AnotherKeyOrCallerGetsNoResultOfTheFirstAttempt) {
  StallFollowers(true);
  Operation owners = InSession(testing::Put("k", "v"), 1);
  Operation strangers = owners;
  strangers.session_caller.id = kOwner + 1;
  Operation other_key = owners;
  other_key.key = "other";
  const uint64_t first = Submit(std::move(owners));
  Submit(std::move(strangers));
  Submit(std::move(other_key));
  StallFollowers(false);
  EXPECT_EQ(Of(first).code, kv::Code::kOk);
  EXPECT_EQ(Of(first + 1).code, kv::Code::kSessionUnknown);
  EXPECT_EQ(Of(first + 2).code, kv::Code::kSequenceRefused);
}

TEST_F(OverloadedHost, ARetryIsAsUnknownAsItsFirstAttempt) {
  cluster_.Isolate(leader_, true);
  Submit(InSession(testing::Put("k", "v"), 1));
  const uint64_t retry = Submit(InSession(testing::Put("k", "v"), 1));
  Pass(2000);
  EXPECT_EQ(Of(retry).code, kv::Code::kUnknown);
}

TEST_F(OverloadedHost, WaitingWritesAreRejectedBeforeTheirDeadline) {
  StallFollowers(true);
  Flood(1);
  Pass(700);
  const uint64_t last = Flood(50, /*timeout_ms=*/2000);
  Pass(1960);
  EXPECT_LT(Stats().pending_proposals, 10);
  EXPECT_EQ(Of(last).code, kv::Code::kOverloaded);
  EXPECT_EQ(Of(last).subcode, kv::Subcode::kBacklog);
  EXPECT_NE(Stats().overload, Bottleneck::kNone);

  StallFollowers(false);
  EXPECT_EQ(Of(Flood(1)).code, kv::Code::kOk);
  Pass(2500);
  EXPECT_EQ(Stats().overload, Bottleneck::kNone);
}

TEST_F(OverloadedHost, AWriteThatCannotWaitAsLongAsOthersIsRejectedAtOnce) {
  StallFollowers(true);
  Flood(1);
  Pass(700);
  const uint64_t patient = Flood(50);
  Pass(1000);
  EXPECT_EQ(Of(Flood(1, /*timeout_ms=*/900)).code, kv::Code::kOverloaded);
  StallFollowers(false);
  EXPECT_FALSE(Of(patient).code == kv::Code::kUnknown);
}

TEST_F(OverloadedHost, SmallWritesWaitForAtMostThreeSeconds) {
  StallFollowers(true);
  Flood(1);
  Pass(700);
  const uint64_t last = Flood(50, /*timeout_ms=*/60'000);
  Pass(2900);
  EXPECT_FALSE(Has(last));
  Pass(200);
  EXPECT_EQ(Of(last).code, kv::Code::kOverloaded);
}

TEST_F(OverloadedHost, ARetryInDoubtOvertakesTheBacklog) {
  StallFollowers(true);
  Flood(1);
  Pass(700);
  Flood(50);
  const uint64_t proposed = Stats().pending_proposals;
  Operation retry = InSession(testing::Put("k", "v"), 1);
  retry.SetSenderFlags(kv::kWritesAreInDoubt);
  Submit(std::move(retry));
  EXPECT_GT(Stats().pending_proposals, proposed);
}

TEST_F(OverloadedHost, ARenewalOvertakesTheBacklog) {
  cluster_.Call(testing::Put("lock", "holder"));
  StallFollowers(true);
  Flood(1);
  Pass(700);
  const uint64_t last = Flood(50);
  const uint64_t proposed = Stats().pending_proposals;
  Operation touch{{{kv::Action::kTouch, "lock"}}};
  touch.options.Set(kv::Option::kTtl, 10'000);
  Submit(std::move(touch));
  EXPECT_EQ(Stats().pending_proposals, proposed + 1);
  // As a Redis client releases its lock.
  kv::Transaction release;
  release.comparisons.push_back(
      {.kind = kv::Comparison::Kind::kValue, .key = "lock", .value = "holder"});
  release.branches[kv::kThen].push_back({kv::Action::kDelete, "lock"});
  Submit(Operation{*kv::TransactionRequest(release)});
  EXPECT_EQ(Stats().pending_proposals, proposed + 2);
  EXPECT_FALSE(Has(last));
}

TEST_F(OverloadedHost, ASmallWriteOvertakesLargeTransactions) {
  cluster_.Call(testing::Put("small", "s"));
  StallFollowers(true);
  for (int n = 0; n < 6; ++n) Submit(LargeTransaction());
  Submit(testing::Put("small", "s"));
  EXPECT_EQ(Stats().pending_proposals, 2);
  StallFollowers(false);
  EXPECT_EQ(Of(last_tag_ - 1).code, kv::Code::kOk);
}

}  // namespace
}  // namespace kv739::server
