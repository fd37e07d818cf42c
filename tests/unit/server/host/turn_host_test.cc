// What one turn of a loop may do, and what becomes of the rest.
#include <gtest/gtest.h>

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/host/host.h"
#include "tests/support/host_cluster.h"
#include "tests/support/requests.h"

namespace kv739::server {
namespace {

// Timers are held: what a turn leaves waits for a message or a tick.
class TurnHost : public ::testing::Test {
 protected:
  static constexpr uint32_t kTurnKeys = 4;
  static constexpr uint32_t kMostReads = 100;

  TurnHost() { cluster_.HoldTimers(true); }

  static HostOptions Options() {
    HostOptions options;
    options.turn_keys = kTurnKeys;
    options.gather_from = 0;
    options.raft.max_pending_reads = kMostReads;
    return options;
  }
  void Submit(kv::Label kind, uint32_t count) {
    std::vector<Operation> operations;
    for (uint32_t i = 0; i < count; ++i) {
      operations.push_back(testing::Make(kind, absl::StrCat("key", i)));
      operations.back().tag = ++tags_;
      operations.back().sink = cluster_.answers();
    }
    cluster_.host(leader_)->Submit(std::move(operations));
    cluster_.Settle();
  }
  uint32_t Answered(kv::Code code = kv::Code::kOk) {
    const auto answers = cluster_.answers();
    uint32_t count = 0;
    for (uint64_t tag = 1; tag <= tags_; ++tag) {
      if (answers->Has(tag) && answers->Of(tag).code == code) ++count;
    }
    return count;
  }
  void RingTimers() {
    cluster_.HoldTimers(false);
    cluster_.Settle();
  }
  raft::CoreStatus CoreOf(int node) {
    return cluster_.Stats(node).replicas.at(0).core;
  }

  testing::HostCluster cluster_{3, Options()};
  const int leader_ = cluster_.ElectLeader(testing::kGroup);
  uint64_t tags_ = 0;
};

TEST_F(TurnHost, ManyGetsTakeSeveralTurns) {
  Submit(label::kGet, 90);
  EXPECT_GE(Answered(), kTurnKeys);
  EXPECT_LE(Answered(), 3 * kTurnKeys);
  RingTimers();
  EXPECT_EQ(Answered(), 90U);
}

TEST_F(TurnHost, ManyEntriesTakeSeveralTurns) {
  Submit(label::kPut, 90);
  EXPECT_GE(Answered(), kTurnKeys);
  EXPECT_LE(Answered(), 4 * kTurnKeys);
  RingTimers();
  EXPECT_EQ(Answered(), 90U);
}

TEST_F(TurnHost, TooManyReadsThatWaitAreRefused) {
  Submit(label::kGetStale, kMostReads + 7);
  EXPECT_EQ(Answered(), kTurnKeys);
  EXPECT_EQ(Answered(kv::Code::kOverloaded), 7U);
  EXPECT_EQ(cluster_.answers()->Of(tags_).message,
            "more than 100 reads are queued in this group");
  RingTimers();
  EXPECT_EQ(Answered(), kMostReads);
}

TEST_F(TurnHost, TheEndOfTheServerAnswersReadsThatWait) {
  Submit(label::kGetStale, 90);
  cluster_.host(leader_)->Stop();
  EXPECT_GT(Answered(kv::Code::kUnavailable), 0U);
  EXPECT_EQ(Answered() + Answered(kv::Code::kUnavailable), 90U);
}

TEST_F(TurnHost, WhoIsLongBehindKeepsItsLeaderAndTakesNoMoreEntries) {
  const int follower = (leader_ + 1) % 3;
  Submit(label::kPut, 2000);
  cluster_.Tick(20);
  const raft::CoreStatus before = CoreOf(follower);
  Submit(label::kPut, 10);
  cluster_.Tick(80);  // longer than any election timeout
  EXPECT_LT(CoreOf(follower).applied, before.last_index);
  EXPECT_EQ(CoreOf(follower).last_index, before.last_index);

  RingTimers();
  cluster_.Tick(20);
  EXPECT_EQ(Answered(), 2010U);
  EXPECT_GE(CoreOf(follower).applied, before.last_index + 10);
  EXPECT_EQ(CoreOf(follower).hard.term, before.hard.term);
}

}  // namespace
}  // namespace kv739::server
