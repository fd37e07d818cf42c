#include "kv/watch/watch_start.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>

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

}  // namespace
}  // namespace kv739::kv
