// The order and the number of a batch's operations in flight.
#include "server/frontend/http/batch_schedule.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kv739::gateway {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;
using ::testing::UnorderedElementsAre;

std::vector<size_t> StartAll(BatchSchedule* schedule) {
  std::vector<size_t> started;
  while (const auto next = schedule->Next()) started.push_back(*next);
  return started;
}

kv::Step StepOf(kv::Action action, const char* key, bool blind = false) {
  kv::Step step{action, key};
  if (blind) step.options.Set(kv::Option::kBlind);
  return step;
}

TEST(BatchSchedule, KeepsTheOrderOnEachKey) {
  BatchSchedule schedule({{StepOf(kv::Action::kPut, "a")},
                          {StepOf(kv::Action::kGet, "a")},
                          {StepOf(kv::Action::kGet, "a")},
                          {StepOf(kv::Action::kPut, "a", true)},
                          {StepOf(kv::Action::kDelete, "a")},
                          {StepOf(kv::Action::kGet, "b")}});
  EXPECT_THAT(StartAll(&schedule), UnorderedElementsAre(0, 5));
  schedule.Finish(5);
  EXPECT_THAT(StartAll(&schedule), IsEmpty());
  schedule.Finish(0);
  EXPECT_THAT(StartAll(&schedule), UnorderedElementsAre(1, 2));
  schedule.Finish(2);
  EXPECT_THAT(StartAll(&schedule), IsEmpty());
  schedule.Finish(1);
  EXPECT_THAT(StartAll(&schedule), UnorderedElementsAre(3));
  schedule.Finish(3);
  EXPECT_THAT(StartAll(&schedule), UnorderedElementsAre(4));
  EXPECT_FALSE(schedule.done());
  schedule.Finish(4);
  EXPECT_TRUE(schedule.done());
}

TEST(BatchSchedule, BoundsOperationsThatReturnValues) {
  for (const auto& [op, at_once] :
       {std::pair(StepOf(kv::Action::kGet, ""), BatchSchedule::kMaxGets),
        std::pair(StepOf(kv::Action::kAppend, ""), BatchSchedule::kMaxWrites),
        std::pair(StepOf(kv::Action::kPut, ""), BatchSchedule::kMaxWrites),
        std::pair(StepOf(kv::Action::kPut, "", true), kMaxBatch)}) {
    std::vector<kv::Request> items(kMaxBatch, {op});
    for (size_t i = 0; i < items.size(); ++i) items[i].key = std::to_string(i);
    BatchSchedule schedule(items);
    EXPECT_THAT(StartAll(&schedule), SizeIs(at_once));
    schedule.Finish(0);
    EXPECT_THAT(StartAll(&schedule), SizeIs(at_once < kMaxBatch ? 1 : 0));
  }
}

}  // namespace
}  // namespace kv739::gateway
