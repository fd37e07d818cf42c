#include "kv/watch/watch_start.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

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

// A watch of all keys in three groups, of which group 2 has no slots at first.
class WatchOfThreeGroups : public ::testing::Test {
 protected:
  static constexpr raft::GroupId kVacant{2};

  // One answer of each group in `served_`. The others fail with `failure`.
  void Exchange(std::optional<Code> failure = std::nullopt) {
    for (Watcher::Call& call : watcher_->TakeCalls()) {
      open_.push_back(std::move(call));
    }
    for (Watcher::Call& call : std::exchange(open_, {})) {
      const raft::GroupId group =
          call.request.to_group ? call.request.group : served_.begin()->first;
      if (served_.contains(group)) {
        watcher_->OnResult(call.id, Answer(group, call.request));
      } else if (failure) {
        watcher_->OnResult(call.id, Failure(*failure, ""));
      } else {
        open_.push_back(std::move(call));
      }
    }
  }
  bool Starts() {
    for (int n = 0; n < 5 && !watcher_->started(); ++n) Exchange();
    return watcher_->started();
  }
  void Resume() {
    watcher_ = Watcher::Create({.cursor = watcher_->Cursor()}).value();
    open_.clear();
    Exchange();
  }
  Result Answer(raft::GroupId group, const Request& request) {
    Result result;
    AppendFeedAnswer({.group = group,
                      .map_epoch = topology_.next_group.value(),
                      .topology = topology_,
                      .serial = serial_,
                      .served = std::string(kSlotCount / 8, served_.at(group)),
                      .slots_stamp = static_cast<uint8_t>(served_.at(group))},
                     &result.value);
    if (request.As<FeedRequest>()->mode == FeedRequest::Mode::kChanges) {
      result.value += events_[group];
    }
    return result;
  }

  Topology topology_{.next_group = kVacant + 1,
                     .groups = {{kEvenGroup}, {kOddGroup}, {kVacant}}};
  std::map<raft::GroupId, char> served_{{kEvenGroup, '\x55'},
                                        {kOddGroup, '\xaa'}};
  std::map<raft::GroupId, std::string> events_;
  Version serial_ = 100;
  std::unique_ptr<Watcher> watcher_ = Watcher::Create({}).value();
  std::vector<Watcher::Call> open_;
};

TEST_F(WatchOfThreeGroups, ContinuesWhenAllKnownGroupsAreClosed) {
  Exchange();
  served_ = {{kVacant + 1, '\xff'}};
  topology_ = {.next_group = kVacant + 2, .groups = {{kVacant + 1}}};
  Exchange(Code::kWrongGroup);
  EXPECT_TRUE(Starts());
}

TEST_F(WatchOfThreeGroups, WaitsForMovingSlotsButNotForAGroupWithoutAny) {
  served_[kOddGroup] = '\x0a';
  ASSERT_FALSE(Starts());
  served_[kEvenGroup] = '\xf5';
  ASSERT_TRUE(Starts());
  Exchange(Code::kTimeout);
  EXPECT_FALSE(watcher_->HasError());
}

TEST_F(WatchOfThreeGroups, IsGoneIfTheGroupCannotTellWhenItsSlotsCame) {
  ASSERT_TRUE(Starts());
  Resume();
  served_[kVacant] = '\x01';
  Exchange();
  EXPECT_EQ(watcher_->TakeError().value_or(Result()).code, Code::kGone);
}

TEST_F(WatchOfThreeGroups, IsGoneIfSlotsCameAndLeftBeforeItReachedTheGroup) {
  ASSERT_TRUE(Starts());
  served_[kVacant] = 0;
  serial_ = 200;
  Exchange();
  Resume();
  std::string mark;
  AppendFeedEvent(
      {.kind = FeedEvent::Kind::kArrived, .peer = kVacant, .fence_serial = 199},
      &mark);
  AppendAnsweredEvent(200, mark, &events_[kOddGroup]);
  Exchange();
  EXPECT_FALSE(watcher_->HasEvent());
  EXPECT_EQ(watcher_->TakeError().value_or(Result()).code, Code::kGone);
}

}  // namespace
}  // namespace kv739::kv
