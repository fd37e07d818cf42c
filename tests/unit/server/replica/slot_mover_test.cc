// What the leaders of two groups decide while slots move between them.
#include "server/replica/slot_mover.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace kv739::server {
namespace {

using raft::GroupId;
using raft::Index;
using raft::NodeId;

constexpr GroupId kSource{0};
constexpr GroupId kDestination{1};
constexpr uint64_t kAnswerTicks = 25;
constexpr uint64_t kConfirmTicks = 250;

std::vector<kv::Slot> SlotsOfAAndB() {
  std::vector<kv::Slot> slots = {kv::HashSlotOf("a"), kv::HashSlotOf("b")};
  std::sort(slots.begin(), slots.end());
  return slots;
}
const std::vector<kv::Slot> kMoved = SlotsOfAAndB();

// Group 0 of the nodes 1 to 3 has all slots, group 1 of 4 to 6 gets some.
kv::ClusterMap TestMap() {
  kv::ClusterMap map;
  map.epoch = 7;
  map.feature_level = 1;
  map.groups.resize(2);
  for (uint64_t n = 0; n < 2; ++n) {
    map.groups[n].id = GroupId(n);
    for (uint64_t i = 1; i <= 3; ++i) {
      map.groups[n].members.push_back(NodeId(3 * n + i));
    }
    map.groups[n].target = map.groups[n].members;
  }
  map.slots.assign(kv::kSlotCount, kSource);
  return map;
}

// One leader and its group's log, in which everything is applied at once.
class MoverLeader {
 public:
  MoverLeader(GroupId group, kv::ClusterMap* map,
              const MoverOptions& options = {})
      : mover(options, group), group_(group), map_(map) {}

  // One look; what it proposes stays in `steps`.
  const SlotMover::Steps& Look(uint64_t ticks = 0) {
    now_ += ticks;
    steps = mover.Decide({*map_, table ? &*table : nullptr, now_, full, busy});
    if (steps.propose) mover.Proposed(++last_);
    return steps;
  }
  // The same, and applies it.
  template <typename Change>
  Change Does(uint64_t ticks = 0) {
    Look(ticks);
    if (!steps.propose || !std::holds_alternative<Change>(*steps.propose)) {
      ADD_FAILURE() << "group " << group_.value() << " proposes "
                    << (steps.propose ? Describe(*steps.propose) : "nothing");
      return {};
    }
    auto change = std::get<Change>(*steps.propose);
    Apply(change);
    return change;
  }
  void Apply(const kv::SlotChange& change) {
    auto next = kv::ApplySlotChange(table ? &*table : nullptr, change);
    const absl::Status outcome = next.status();
    if (absl::IsDataLoss(outcome)) {  // as the state machine does
      next = kv::ApplySlotChange(
          &*table, kv::Abandon{std::get<kv::ImportPage>(change).move, {}});
    }
    if (next.ok()) table = *std::move(next);
    mover.Applied(last_, outcome);
  }

  SlotMover mover;
  std::optional<kv::SlotTable> table;
  SlotMover::Steps steps;
  bool full = false;
  bool busy = false;

 private:
  const GroupId group_;
  kv::ClusterMap* const map_;
  uint64_t now_ = 100;
  Index last_{10};
};

class SlotMoverTest : public ::testing::Test {
 protected:
  SlotMoverTest()
      : map(TestMap()), source(kSource, &map), destination(kDestination, &map) {
    source.Does<kv::AdoptSlots>();
    destination.Does<kv::AdoptSlots>();
  }
  void Begin(std::vector<kv::Slot> slots = kMoved) {
    map.moves.push_back(
        {++map.moves_started, kSource, kDestination, std::move(slots), false});
  }
  void End(uint64_t move, bool taken) {
    for (kv::Slot slot : map.FindMove(move)->slots) {
      if (taken) map.slots[slot] = map.FindMove(move)->to;
    }
    std::erase_if(map.moves, [&](const auto& m) { return m.id == move; });
  }
  // The destination has all keys, and hears that there are no more changes.
  void GetReady() {
    Begin();
    source.Does<kv::BeginExport>();
    destination.Does<kv::BeginImport>();
    destination.Look();
    ASSERT_EQ(destination.steps.ask.size(), 1u);
    kv::SlotPage page;
    page.applied = Index(20);
    page.records = {{"a", 5, "1"}};
    page.changes = true;
    Push(page);
    EXPECT_EQ(destination.Does<kv::ImportPage>().records.size(), 1u);
    destination.Look();
    ASSERT_EQ(destination.steps.ask.size(), 1u);
    EXPECT_TRUE(destination.steps.ask[0].pull.changes);
    EXPECT_EQ(destination.steps.count.size(), 3u);
    Count(1, {}, false);
    Count(2, {}, false);
    page.records.clear();
    page.done = true;
    Push(page);
    destination.Look();
  }
  // The last page comes.
  void PushLast() {
    kv::SlotPage page;
    page.applied = Index(30);
    page.changes = page.done = page.fenced = true;
    Push(page);
  }
  // A member of the source has counted.
  void Count(uint64_t node, kv::SlotSum sum, bool fenced = true) {
    destination.mover.OnCount(
        NodeId(node),
        {kDestination, map.moves_started, {Index(30), fenced, sum}});
  }
  void Push(const kv::SlotPage& page) {
    const SlotPull& pull = destination.steps.ask.at(0).pull;
    destination.mover.OnPush(destination.steps.ask.at(0).node,
                             {kDestination, pull.move, pull.number, page});
  }

  kv::ClusterMap map;
  MoverLeader source;
  MoverLeader destination;
};

TEST_F(SlotMoverTest, NothingIsMadeBeforeAllServersKnowIt) {
  kv::ClusterMap old = TestMap();
  old.feature_level = 0;
  MoverLeader leader(kSource, &old);
  EXPECT_FALSE(leader.Look().propose);
  EXPECT_FALSE(leader.mover.busy());
}

TEST_F(SlotMoverTest, AGroupBeginsWithTheSlotsOfTheMap) {
  EXPECT_TRUE(source.table->served[0]);
  EXPECT_FALSE(destination.table->served[0]);
  EXPECT_FALSE(source.Look().propose);
  EXPECT_FALSE(source.mover.busy());
}

TEST_F(SlotMoverTest, MovesToOneGroupTakeTurns) {
  Begin();
  Begin({9});
  EXPECT_EQ(source.Does<kv::BeginExport>().slots, kMoved);
  EXPECT_FALSE(source.Look().propose);
  EXPECT_EQ(destination.Does<kv::BeginImport>().move, 1u);
  EXPECT_FALSE(destination.Look().propose);
  map.moves[0].cancelled = true;
  EXPECT_EQ(source.Does<kv::BeginExport>().move, 2u);
}

TEST_F(SlotMoverTest, AnotherMemberIsAskedWhenNoneAnswers) {
  Begin();
  destination.Does<kv::BeginImport>();
  const SlotMover::Question first = destination.Look().ask.at(0);
  EXPECT_TRUE(destination.Look(kAnswerTicks - 1).ask.empty());
  const SlotMover::Question second = destination.Look(1).ask.at(0);
  EXPECT_NE(first.node, second.node);
  EXPECT_EQ(first.pull, second.pull);
  // One that does not know of the move yet says so: no need to wait as long.
  destination.mover.OnPush(second.node, {kDestination, 1, 0, std::nullopt});
  EXPECT_NE(destination.Look(2).ask.at(0).node, second.node);
}

TEST_F(SlotMoverTest, APageFromAnOlderStateIsNotTaken) {
  Begin();
  destination.Does<kv::BeginImport>();
  destination.Look();
  kv::SlotPage page;
  page.applied = Index(20);
  page.cursor = "x";
  page.records = {{"a", 5, "1"}};
  Push(page);
  destination.Does<kv::ImportPage>();
  EXPECT_EQ(destination.Look().ask.at(0).pull.least, Index(20));
  page.applied = Index(19);
  Push(page);
  EXPECT_FALSE(destination.Look().propose);
}

TEST_F(SlotMoverTest, TheFenceWaitsForTheDestinationAndTheLastPageForTheFence) {
  GetReady();
  // Nobody but them knows who leads.
  ASSERT_EQ(destination.steps.ask.size(), 3u);
  const SlotPull pull = destination.steps.ask[0].pull;
  EXPECT_TRUE(pull.ready);
  using Answer = SlotMover::Answer;
  EXPECT_FALSE(source.Look().propose);
  EXPECT_EQ(source.mover.OnPull(NodeId(4), pull, &*source.table, false),
            Answer::kNone);
  EXPECT_FALSE(source.Look().propose);
  EXPECT_EQ(source.mover.OnPull(NodeId(4), pull, &*source.table, true),
            Answer::kLater);
  source.Does<kv::Fence>();
  EXPECT_FALSE(source.table->served[kMoved[0]]);
  // With this entry the others hear that the first one is committed.
  source.Does<kv::Fence>();
  ASSERT_EQ(source.steps.answer.size(), 1u);
  EXPECT_EQ(source.steps.answer[0].node, NodeId(4));
  EXPECT_FALSE(source.Look().propose);
  EXPECT_EQ(source.mover.OnPull(NodeId(4), pull, &*source.table, false),
            Answer::kAtOnce);

  kv::SlotPage page;
  page.applied = Index(30);
  page.changes = page.done = true;
  Push(page);  // of before the fence
  EXPECT_FALSE(destination.Look().propose);
  page.fenced = true;
  page.last_version = 77;
  page.records = {{"b", 6, "2"}};
  destination.mover.OnPush(NodeId(1),
                           {kDestination, pull.move, pull.number, page});
  EXPECT_FALSE(destination.Look().propose);
  Count(1, {});
  Count(3, {});
  const auto last = destination.Does<kv::ImportPage>();
  EXPECT_TRUE(last.take_over);
  EXPECT_EQ(last.last_version, 77u);
  EXPECT_TRUE(destination.table->served[kMoved[0]]);

  // Said until the map shows it.
  ASSERT_EQ(destination.Look().tell.size(), 1u);
  EXPECT_TRUE(std::get<kv::MoveEnded>(destination.steps.tell[0]).taken);
  EXPECT_TRUE(destination.Look().tell.empty());
  EXPECT_EQ(destination.Look(kAnswerTicks).tell.size(), 1u);
  EXPECT_FALSE(source.Look().propose);
  End(1, true);
  EXPECT_TRUE(source.Does<kv::EndExport>().taken);
  EXPECT_TRUE(destination.Look(kAnswerTicks).tell.empty());
  EXPECT_FALSE(destination.mover.busy());
  source.Look();
  EXPECT_FALSE(source.mover.busy());
}

TEST_F(SlotMoverTest, AFenceIsLiftedOnlyWhenTheMapSaysSo) {
  GetReady();
  source.mover.OnPull(NodeId(4), destination.steps.ask.at(0).pull,
                      &*source.table, true);
  source.Does<kv::Fence>();
  source.Does<kv::Fence>();
  map.moves[0].cancelled = true;
  EXPECT_FALSE(source.Look(1000).propose);
  destination.Does<kv::Abandon>();
  ASSERT_EQ(destination.Look().tell.size(), 1u);
  EXPECT_FALSE(std::get<kv::MoveEnded>(destination.steps.tell[0]).taken);
  End(1, false);
  EXPECT_FALSE(source.Does<kv::EndExport>().taken);
  EXPECT_TRUE(source.table->served[kMoved[0]]);
}

// One of them may be where the keys came from.
TEST_F(SlotMoverTest, TwoMembersMustHaveCountedTheSame) {
  GetReady();
  ASSERT_EQ(destination.steps.count.size(), 3u);
  EXPECT_TRUE(destination.steps.count[0].second.fenced);
  PushLast();
  Count(1, {});
  Count(2, {}, false);  // of before the fence
  EXPECT_FALSE(destination.Look().propose);
  Count(2, {7, 7});
  EXPECT_FALSE(destination.Look().propose);
  Count(3, {});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().take_over);
  EXPECT_TRUE(destination.table->served[kMoved[0]]);
  EXPECT_EQ(destination.mover.differed(), 0u);
}

TEST_F(SlotMoverTest, ACopyThatDiffersIsGivenUp) {
  GetReady();
  PushLast();
  Count(1, {1, 99});
  Count(3, {1, 99});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().take_over);
  EXPECT_FALSE(destination.table->served[kMoved[0]]);
  EXPECT_EQ(destination.mover.differed(), 1u);
  ASSERT_EQ(destination.Look().tell.size(), 1u);
  EXPECT_FALSE(std::get<kv::MoveEnded>(destination.steps.tell[0]).taken);
  EXPECT_EQ(destination.mover.progress()->id, 1u);
  EXPECT_NE(destination.mover.progress()->problem, "");
}

TEST_F(SlotMoverTest, ALastPageThatNobodyConfirmsIsGivenUp) {
  GetReady();
  PushLast();
  Count(1, {});
  EXPECT_FALSE(destination.Look(kConfirmTicks - 1).propose);
  EXPECT_NE(destination.mover.progress()->problem, "");
  destination.Does<kv::Abandon>(1);
  EXPECT_FALSE(destination.table->served[kMoved[0]]);
}

TEST_F(SlotMoverTest, AMoveThatNeverBeganIsGivenUpInTheLog) {
  Begin();
  map.moves[0].cancelled = true;
  EXPECT_FALSE(source.Look().propose);
  destination.Does<kv::Abandon>();
  EXPECT_EQ(destination.Look().tell.size(), 1u);
  // A leader with an older map.
  map.moves[0].cancelled = false;
  EXPECT_FALSE(destination.Look().propose);
}

TEST_F(SlotMoverTest, TheNextLeaderGoesOnWithTheNextPage) {
  GetReady();
  destination.mover.StepDown();
  destination.Look();
  ASSERT_EQ(destination.steps.ask.size(), 1u);
  EXPECT_EQ(destination.steps.ask[0].pull.number, 1u);
  EXPECT_TRUE(destination.steps.ask[0].pull.changes);
  EXPECT_FALSE(destination.steps.ask[0].pull.ready);
  // The former one had the slots fenced.
  kv::SlotPage page;
  page.applied = Index(40);
  page.changes = page.done = page.fenced = true;
  Push(page);
  Count(1, {});
  Count(2, {});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().take_over);
}

TEST_F(SlotMoverTest, WhatWasRefusedComesAgainAfterAWhile) {
  Begin();
  source.Look();
  source.mover.Applied(Index(1000),
                       absl::OkStatus());  // of another leader, long ago
  ASSERT_TRUE(source.steps.propose);
  source.Look();
  ASSERT_TRUE(source.steps.propose);
  source.mover.Applied(Index(13), absl::FailedPreconditionError("not now"));
  EXPECT_FALSE(source.Look().propose);
  EXPECT_TRUE(source.Look(kAnswerTicks).propose);
}

TEST_F(SlotMoverTest, NothingComesToAFullDisk) {
  Begin();
  destination.full = true;
  EXPECT_FALSE(destination.Look().propose);
  destination.full = false;
  destination.Does<kv::BeginImport>();
  destination.full = true;
  EXPECT_TRUE(destination.Look().ask.empty());
  EXPECT_NE(destination.mover.progress()->problem, "");
  destination.full = false;
  EXPECT_EQ(destination.Look().ask.size(), 1u);
  EXPECT_EQ(destination.mover.progress()->problem, "");
}

TEST_F(SlotMoverTest, OneChangeAtATime) {
  Begin();
  EXPECT_TRUE(source.Look().propose);
  EXPECT_FALSE(source.Look(1).propose);
}

class SlotMoverPaceTest : public SlotMoverTest {
 protected:
  SlotMoverPaceTest() {
    Begin();
    destination.Does<kv::BeginImport>();
  }
  // What comes in a second.
  uint64_t BytesOfASecond() {
    const uint64_t before = bytes_;
    const std::string value(200'000, 'v');
    for (int tick = 0; tick < 50; ++tick) {
      destination.Look(1);
      while (!destination.steps.ask.empty()) {
        kv::SlotPage page;
        page.applied = Index(20);
        page.cursor = std::to_string(bytes_);
        page.records = {{"a", 5, value}};
        Push(page);
        destination.Does<kv::ImportPage>();
        bytes_ += value.size();
        destination.Look();
      }
    }
    return bytes_ - before;
  }

 private:
  uint64_t bytes_ = 0;
};

TEST_F(SlotMoverPaceTest, PagesKeepToThePace) {
  const uint64_t bytes = BytesOfASecond();
  EXPECT_GT(bytes, 30u << 20);
  EXPECT_LT(bytes, 37u << 20);
}

TEST_F(SlotMoverTest, WaitingForTheRateLimitIsNotAStall) {
  MoverLeader slow(kDestination, &map, {.bytes_per_second = 64 << 10});
  slow.Does<kv::AdoptSlots>();
  Begin();
  slow.Does<kv::BeginImport>();
  ASSERT_EQ(slow.Look(1).ask.size(), 1u);
  const auto [source_node, pull] = slow.steps.ask[0];
  kv::SlotPage page;
  page.applied = Index(20);
  page.records = {{"a", 5, std::string(256 << 10, 'v')}};
  slow.mover.OnPush(source_node, {kDestination, pull.move, pull.number, page});
  slow.Does<kv::ImportPage>();
  for (uint64_t tick = 0; tick < 6 * kAnswerTicks; ++tick) {
    ASSERT_TRUE(slow.Look(1).ask.empty());
  }
  EXPECT_EQ(slow.mover.progress()->stalled_ms, 0u);
  EXPECT_EQ(slow.mover.progress()->problem,
            "limited by the setting move_bytes_per_second");
  // Once requests go out again, the silence is the source's.
  for (uint64_t tick = 0; tick < 20 * kAnswerTicks; ++tick) slow.Look(1);
  EXPECT_EQ(slow.mover.progress()->problem,
            "the source group is not responding");
}

TEST_F(SlotMoverPaceTest, PagesAreSlowerWhileProcessorsAreBusy) {
  destination.busy = true;
  BytesOfASecond();
  const uint64_t bytes = BytesOfASecond();
  EXPECT_GT(bytes, 1u << 20);
  EXPECT_LT(bytes, 3u << 20);
  destination.busy = false;
  BytesOfASecond();
  EXPECT_GT(BytesOfASecond(), 30u << 20);
}

}  // namespace
}  // namespace kv739::server
