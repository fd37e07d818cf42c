#include "kv/request/batch_run.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <string>
#include <vector>

namespace kv739::kv {
namespace {

std::vector<size_t> StartAll(BatchRun* run) {
  std::vector<size_t> started;
  while (const auto next = run->Next()) started.push_back(*next);
  return started;
}

TEST(BatchRun, KeepsTheOrderOnEachKey) {
  using ::testing::UnorderedElementsAre;
  BatchRun run({.in_flight = {9, 9, 9}});
  for (const auto lane : {BatchRun::kWrites, BatchRun::kReads, BatchRun::kReads,
                          BatchRun::kBlindWrites, BatchRun::kWrites}) {
    run.Add("a", lane);
  }
  run.Add("b", BatchRun::kReads);
  EXPECT_THAT(StartAll(&run), UnorderedElementsAre(0, 5));
  const auto end = [&](size_t i) {
    run.End(i);
    return StartAll(&run);
  };
  EXPECT_THAT(end(5), ::testing::IsEmpty());
  EXPECT_THAT(end(0), UnorderedElementsAre(1, 2));
  EXPECT_THAT(end(2), ::testing::IsEmpty());
  EXPECT_THAT(end(1), UnorderedElementsAre(3));
  EXPECT_THAT(end(3), UnorderedElementsAre(4));
  EXPECT_FALSE(run.done());
  run.End(4);
  EXPECT_TRUE(run.done());
}

TEST(BatchRun, BoundsEachLane) {
  const std::array<size_t, 3> bounds = {2, 3, 5};
  for (const auto lane :
       {BatchRun::kReads, BatchRun::kWrites, BatchRun::kBlindWrites}) {
    BatchRun run({.in_flight = bounds});
    for (int n = 0; n < 10; ++n) run.Add(std::to_string(n), lane);
    EXPECT_THAT(StartAll(&run), ::testing::SizeIs(bounds[lane]));
    run.End(0);
    EXPECT_THAT(StartAll(&run), ::testing::ElementsAre(bounds[lane]));
  }
}

TEST(BatchRun, SkipsOnlyWhatFollowsAChosenFailureOnItsKey) {
  BatchRun run({{9, 9, 9}, [](Code code) {
                  return code == Code::kUnknown ? Code::kTimeout : Code::kOk;
                }});
  for (const char* key : {"a", "b", "a", "b", "a"}) {
    run.Add(key, BatchRun::kWrites);
  }
  ASSERT_THAT(StartAll(&run), ::testing::ElementsAre(0, 1));
  run.End(0, Code::kUnknown);
  run.End(1, Code::kDenied);
  ASSERT_THAT(StartAll(&run), ::testing::ElementsAre(2, 3));
  EXPECT_EQ(run.Skipped(2).value_or(Result()).code, Code::kTimeout);
  EXPECT_FALSE(run.Skipped(3));
  run.End(2, Code::kTimeout);
  ASSERT_THAT(StartAll(&run), ::testing::ElementsAre(4));
  EXPECT_THAT(run.Skipped(4).value_or(Result()).message,
              ::testing::HasSubstr("item 0 on the same key has an unknown"));
}

TEST(BatchRun, AStreamKeepsItsOrderAndUsesNumbersAgain) {
  BatchRun run({.in_flight = {9, 9, 9}});
  size_t running = run.Add("a", BatchRun::kWrites);
  ASSERT_EQ(run.Next(), running);
  for (int n = 0; n < 100; ++n) {
    const size_t added =
        run.Add("a", n % 2 == 0 ? BatchRun::kReads : BatchRun::kWrites);
    EXPECT_LT(added, 2U);
    EXPECT_EQ(run.open(), 2U);
    EXPECT_FALSE(run.Next());
    run.End(running);
    ASSERT_EQ(run.Next(), added);
    running = added;
  }
}

}  // namespace
}  // namespace kv739::kv
