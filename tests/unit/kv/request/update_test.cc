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
  update.SetReads({{"earlier", 1, 0}}, 0);
  update.SetReads({{"a", 7, 0}, {"missing", 0, 0}, {"b", 8, 900}}, 0);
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
    update.SetReads(std::vector<Update::Read>(600, {"a", 1, 0}), 0);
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
    EXPECT_EQ(Update(update).Pause(now, kDeadline, bound, 1), bound);
    EXPECT_EQ(update.Pause(now, kDeadline, bound + 1, 1), 0);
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

class UpdateTurnTest : public ::testing::Test {
 protected:
  // Reads these versions of "a" and "b", computes for `time`, and meets a
  // conflict. Returns the pause.
  Update::Micros Conflict(Version a, Version b, Update::Micros time = 0) {
    update_.SetReads({{"a", a}, {"b", b}}, 0);
    commit_ = {};
    update_.Guard(Update::Expiries::kAll, time, &commit_);
    return update_.Pause(time + 1000, /*deadline=*/9'000'000, /*random=*/7, 1);
  }
  Request NextRead() const {
    Transaction gets;
    gets.branches[kThen] = {{Action::kGet, "a"}, {Action::kGet, "b"}};
    Request read = *TransactionRequest(gets);
    update_.Reserve(&read);
    EXPECT_TRUE(Validate(read).ok());
    return read;
  }

  Update update_;
  Transaction commit_;
};

TEST_F(UpdateTurnTest, ReservesAfterAConflictAndPausesOnlyIfThatFails) {
  EXPECT_FALSE(NextRead().TakesTurn());
  EXPECT_FALSE(update_.Release().has_value());
  EXPECT_EQ(Conflict(1, 1), 0);
  EXPECT_EQ(NextRead().reserve(), Extension::Reserve::kWait);
  EXPECT_EQ(update_.Release()->holder, NextRead().holder);
  EXPECT_TRUE(Validate(*update_.Release()).ok());
  EXPECT_GT(Conflict(2, 1), 0);
}

TEST_F(UpdateTurnTest, MovesTheReservationToTheKeyThatOthersChange) {
  EXPECT_EQ(Conflict(1, 1), 0);
  EXPECT_EQ(NextRead().key, "a");
  EXPECT_EQ(Conflict(1, 2), 0);
  EXPECT_EQ(NextRead().key, "b");
  EXPECT_GT(Conflict(2, 3), 0);
  EXPECT_EQ(commit_.first_key(), "b");
  EXPECT_EQ(NextRead().key, "b");
}

TEST_F(UpdateTurnTest, ASlowComputationDoesNotHoldUpOthers) {
  EXPECT_GT(Conflict(1, 1, /*time=*/300'000), 0);
  EXPECT_FALSE(NextRead().TakesTurn());
}

}  // namespace
}  // namespace kv739::kv
