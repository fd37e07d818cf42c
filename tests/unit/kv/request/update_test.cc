#include "kv/request/update.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kv739::kv {
namespace {

TEST(Update, ComparesVersionsAndTheExpiriesOfKeysThatExist) {
  using Kind = Comparison::Kind;
  Update update;
  update.SetReads({{"earlier", 1, 0}});
  update.SetReads({{"a", 7, 0}, {"missing", 0, 0}, {"b", 8, 900}});
  Transaction commit;
  update.Guard(Update::Expiries::kAll, 0, &commit);
  EXPECT_EQ(commit.comparisons,
            (std::vector<Comparison>{{Kind::kVersion, "a", 7},
                                     {Kind::kVersion, "missing", 0},
                                     {Kind::kVersion, "b", 8},
                                     {Kind::kExpiry, "a", 0},
                                     {Kind::kExpiry, "b", 900}}));
}

TEST(Update, LeavesOutOnlyExpiriesAndOnlyOnRequest) {
  const auto comparisons = [](Update::Expiries which, size_t written_bytes) {
    Update update;
    update.SetReads(std::vector<Update::Read>(600, {"a", 1, 0}));
    Transaction commit;
    commit.branches[kThen] = {
        {Action::kPut, "", std::string(written_bytes, 'x')}};
    update.Guard(which, 0, &commit);
    return commit.comparisons.size();
  };
  EXPECT_EQ(comparisons(Update::Expiries::kAll, kMaxTransactionBytes), 1200U);
  EXPECT_EQ(comparisons(Update::Expiries::kThoseThatFit, 1), 1000U);
  EXPECT_EQ(comparisons(Update::Expiries::kThoseThatFit, kMaxTransactionBytes),
            600U);
}

TEST(Update, PausesGrowWithConflictsAndShrinkTowardsTheDeadline) {
  constexpr Update::Micros kLatency = 1000;
  constexpr Update::Micros kDeadline = 1'000'000;
  Update update;
  // Only with this bound does the largest pause wrap around to the smallest.
  const auto expect_bound = [&](Update::Micros now, Update::Micros bound) {
    Transaction commit;
    update.Guard(Update::Expiries::kAll, now - kLatency, &commit);
    EXPECT_EQ(Update(update).Pause(now, kDeadline, bound), bound);
    EXPECT_EQ(update.Pause(now, kDeadline, bound + 1), 0);
  };
  EXPECT_TRUE(update.CheckTime(kDeadline - 1, kDeadline).ok());
  for (const int factor : {32, 64, 128, 128}) {
    expect_bound(kLatency, factor * kLatency);
  }
  expect_bound(kDeadline - 3000, 1000);
  expect_bound(kDeadline + 1, 0);
  EXPECT_TRUE(update.CheckTime(kDeadline - kLatency - 1, kDeadline).ok());
  EXPECT_THAT(
      std::string(update.CheckTime(kDeadline - kLatency, kDeadline).message()),
      ::testing::HasSubstr("6 commits failed"));
}

}  // namespace
}  // namespace kv739::kv
