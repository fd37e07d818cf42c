#include "server/os/reclaim_policy.h"

#include <gtest/gtest.h>

namespace kv739::server {
namespace {

// A store of 1 GiB with a policy, in simulated time.
class ReclaimPolicyTest : public ::testing::Test {
 protected:
  void Pass(int seconds, uint64_t written_per_second = 0) {
    for (int i = 0; i < seconds; ++i) {
      state_.now += absl::Seconds(1);
      state_.written_bytes += written_per_second;
      policy_.Observe(state_);
      if (!policy_.EstimateIsDue()) continue;
      ++estimates_;
      if (!policy_.OnEstimate(garbage_)) continue;
      ++compactions_;
      state_.now += compaction_time_;
      const double held = garbage_.share * held_by_view_;
      const double left = 1 - garbage_.share + held;
      state_.file_bytes =
          static_cast<uint64_t>(static_cast<double>(state_.file_bytes) * left);
      garbage_ = {.share = held / left};
      policy_.Observe(state_);
      policy_.OnCompacted(true);
    }
  }

  ReclaimPolicy::State state_{absl::UnixEpoch(), 0, 1 << 30, false};
  ReclaimPolicy policy_{state_};
  kv::Garbage garbage_;
  absl::Duration compaction_time_;
  double held_by_view_ = 0;  // share of the garbage
  int estimates_ = 0;
  int compactions_ = 0;
};

TEST_F(ReclaimPolicyTest, CompactsOnceAfterARestartAndThenRests) {
  garbage_.share = 0.25;
  Pass(20);
  EXPECT_EQ(compactions_, 1);
  Pass(10'000);
  EXPECT_EQ(compactions_, 1);
  EXPECT_EQ(estimates_, 2);  // the second finds nothing left
}

TEST_F(ReclaimPolicyTest, CompactsAgainIfAViewHeldPartOfTheGarbage) {
  garbage_.share = 0.9;
  held_by_view_ = 0.4;
  Pass(20);
  ASSERT_EQ(compactions_, 1);
  held_by_view_ = 0;
  Pass(20);
  EXPECT_EQ(compactions_, 2);
}

TEST_F(ReclaimPolicyTest, TheThresholdFallsWithTheWriteLoad) {
  garbage_.share = 0.9;
  Pass(600, 10 << 20);
  EXPECT_EQ(compactions_, 0);
  Pass(60, 100);
  EXPECT_EQ(compactions_, 1);
  garbage_.share = 0.25;
  Pass(600, 100);
  EXPECT_EQ(compactions_, 1);
  Pass(20);
  EXPECT_EQ(compactions_, 2);
}

TEST_F(ReclaimPolicyTest, AFullDiskMakesLittleGarbageWorthwhile) {
  garbage_.deleted_ranges = true;
  Pass(30);
  EXPECT_EQ(compactions_, 0);
  EXPECT_FALSE(policy_.ShouldTrimWal());
  state_.disk_full = true;
  Pass(1);
  EXPECT_EQ(compactions_, 1);
  EXPECT_TRUE(policy_.ShouldTrimWal());
  Pass(600, 100);
  EXPECT_EQ(compactions_, 1);
}

TEST_F(ReclaimPolicyTest, AFullDiskPausesBrieflyAfterALongCompaction) {
  compaction_time_ = absl::Minutes(10);
  state_.disk_full = true;
  garbage_.share = 0.1;
  Pass(3, 100);
  ASSERT_EQ(compactions_, 1);
  garbage_.share = 0.1;
  Pass(35, 100);
  EXPECT_EQ(compactions_, 2);
}

TEST_F(ReclaimPolicyTest, RetriesAreBounded) {
  garbage_.share = 0.5;
  held_by_view_ = 1;
  Pass(10'000);
  const int attempts = compactions_;
  EXPECT_GT(attempts, 1);
  Pass(100'000);
  EXPECT_EQ(compactions_, attempts);
  EXPECT_TRUE(policy_.ShouldTrimWal());
}

}  // namespace
}  // namespace kv739::server
