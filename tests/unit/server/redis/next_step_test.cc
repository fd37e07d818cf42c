// The table of steps, and the rule for deadlines.
#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "server/redis/execution/deadlines.h"
#include "server/redis/execution/outcome.h"
#include "tests/unit/server/redis/fake_backend.h"

namespace kv739::redis {
namespace {

TEST(NextStepTest, FollowsItsTable) {
  using enum Outcome::Kind;
  const Situation one{.has_one_job = true};
  const Situation shared{.is_shared = true};
  const struct {
    Outcome::Kind outcome;
    Situation situation;
    Step step;
  } rows[] = {
      {kDone, shared, Step::kReply},
      {kNeedsPlace, one, Step::kPlace},
      {kDeclined, one, Step::kPlace},
      {kConflict, shared, Step::kReserveKeys},
      {kReceiptRejected, shared, Step::kSettle},
      {kDeferredStepRejected, one, Step::kReadAllKeys},
      {kNeedsPool, shared, Step::kReserveKeys},
      {kNoMemory, one, Step::kWaitForMemory},
      {kNoMemory, shared, Step::kSplitByOwner},
      {kRejected, {}, Step::kHalve},
      {kRejected, one, Step::kReplyWithError},
      {kRepliesTooLarge, one, Step::kFail},
      {kUnavailable, shared, Step::kSplitByOwner},
      {kUnavailable, {}, Step::kFail},
      {kTimedOut, shared, Step::kFail},
      {kUnknown, shared, Step::kFail},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(NextStep(row.outcome, row.situation), row.step) << &row - rows;
  }
}

TEST(NextStepTest, AnErrorCountsOnlyWithConfirmedAndCompleteKeys) {
  using enum AfterPass;
  const std::pair<PassFacts, AfterPass> rows[] = {
      {{}, kCommit},
      {{.saw_unconfirmed_keys = true}, kCommit},
      {{.lacks_keys = true}, kFetch},
      {{.lacks_keys = true, .needs_pool = true}, kEvaluateOnPool},
      {{.blocks_listener = true, .aborted = true}, kMoveToPool},
      {{.aborted = true}, kDropJob},
      {{.aborted = true, .saw_unconfirmed_keys = true}, kConfirmAbort},
      {{.aborted = true, .lacks_keys = true}, kFetch},
      {{.aborted = true, .lacks_keys = true, .hit_limit = true}, kDropJob},
      {{.aborted = true, .overflowed = true}, kDropJob},
      {{.aborted = true, .overflowed = true, .is_forwarded = true}, kShorten},
      {{.aborted = true, .overflowed = true, .had_less_memory = true},
       kWaitForMemory},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(NextAfterPass(row.first), row.second) << &row - rows;
  }
}

TEST(NextStepTest, UnknownOutcomeIsNeverTakenForAnUnavailableGroup) {
  const auto kind = [](kv::Code code) {
    return Outcome::Of(kv::Failure(code, ""), /*had_all_time=*/false).kind;
  };
  EXPECT_EQ(kind(kv::Code::kUnknown), Outcome::Kind::kUnknown);
  EXPECT_EQ(kind(kv::Code::kTimeout), Outcome::Kind::kUnavailable);
  EXPECT_EQ(kind(kv::Code::kDenied), Outcome::Kind::kRejected);
}

TEST(DeadlinesTest, OnlyTimeWithoutProgressCounts) {
  FakeBackend backend;
  const Deadlines deadlines(&backend, absl::Seconds(2));
  Batch batch(std::vector<Job>(1));
  batch.script_turn = std::make_shared<Turn>();
  std::vector<Job>& waiting = batch.script_turn->waiting.emplace_back(1);
  deadlines.Begin(&batch.jobs, absl::Seconds(2));
  deadlines.Begin(&waiting, absl::Seconds(2));
  const auto left = [&](const Job& job) { return job.deadline - backend.time; };

  backend.time += absl::Seconds(5);
  Deadlines::OnScriptTime(&batch, absl::Seconds(4));
  EXPECT_EQ(left(batch.jobs[0]), absl::Seconds(1));
  EXPECT_EQ(left(waiting[0]), absl::Seconds(1));
  deadlines.OnProgress(&batch);
  EXPECT_EQ(left(batch.jobs[0]), absl::Seconds(2));
  EXPECT_EQ(left(waiting[0]), absl::Seconds(1));

  batch.conflicts = 2;
  backend.time += absl::Seconds(2);
  Deadlines::OnScriptTime(&batch, absl::Seconds(2));
  deadlines.OnProgress(&batch);
  EXPECT_TRUE(deadlines.HasPassed(batch));
}

}  // namespace
}  // namespace kv739::redis
