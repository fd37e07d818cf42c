#include "kv/watch/watch_start.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>

#include "kv/watch/watcher.h"

namespace kv739::kv {
namespace {

using Serials = std::map<raft::GroupId, Version>;
constexpr raft::GroupId kEvenGroup(0);
constexpr raft::GroupId kOddGroup(1);

// One group serves the even slots and the other one the odd slots.
std::optional<Serials> RoundOfTwo(WatchStart* start, Version serial,
                                  uint64_t stamp_of_even) {
  start->Add({.group = kEvenGroup,
              .serial = serial,
              .served = std::string(kSlotCount / 8, '\x55'),
              .slots_stamp = stamp_of_even});
  start->Add({.group = kOddGroup,
              .serial = serial + 50,
              .served = std::string(kSlotCount / 8, '\xaa'),
              .slots_stamp = 9});
  return start->EndRound();
}

// The slot's writes in the other group lie before that group's serial, but
// after the first one's. A watch from there would skip them.
TEST(WatchStart, DropsARoundDuringWhichASlotLeftAndReturned) {
  WatchStart start;
  EXPECT_EQ(RoundOfTwo(&start, 100, 1), std::nullopt);
  EXPECT_EQ(RoundOfTwo(&start, 200, 2), std::nullopt);
  EXPECT_EQ(RoundOfTwo(&start, 300, 2),
            (Serials{{kEvenGroup, 200}, {kOddGroup, 250}}));
}

TEST(WatchStart, ContinuesWhenTheLastRequestFailsInAClosedGroup) {
  const auto watcher = Watcher::Create({}).value();
  FeedAnswer answer{.group = kEvenGroup,
                    .map_epoch = 1,
                    .topology = Topology{.next_group = kOddGroup + 1,
                                         .groups = {{kEvenGroup}, {kOddGroup}}},
                    .served = std::string(kSlotCount / 8, '\x55')};
  const auto respond = [&](const Watcher::Call& call) {
    Result result;
    AppendFeedAnswer(answer, &result.value);
    watcher->OnResult(call.id, result);
  };
  respond(watcher->TakeCalls().at(0));
  answer.group = kOddGroup;
  respond(watcher->TakeCalls().at(0));
  const auto second_round = watcher->TakeCalls();
  ASSERT_EQ(second_round.size(), 2U);

  answer.group = kEvenGroup;
  answer.map_epoch = 2;
  answer.topology->groups.pop_back();
  answer.served.assign(kSlotCount / 8, '\xff');
  respond(second_round[0]);
  watcher->OnResult(second_round[1].id, Failure(Code::kUnavailable, ""));
  for (int round = 0; round < 3 && !watcher->started(); ++round) {
    for (const Watcher::Call& call : watcher->TakeCalls()) respond(call);
  }
  EXPECT_TRUE(watcher->started());
}

}  // namespace
}  // namespace kv739::kv
