// What the leaders of two groups decide while slots move between them.
#include "server/replica/move/slot_mover.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/base/coding.h"
#include "server/host/client_load.h"
#include "server/replica/move/write_throttle.h"
#include "tests/support/requests.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using raft::Index;
using raft::NodeId;

constexpr GroupId kSource{0};
constexpr GroupId kDestination{1};
constexpr uint64_t kAnswerTicks = 25;
constexpr uint64_t kConfirmTicks = 250;
constexpr uint64_t kPollTicks = 5;
constexpr uint64_t kTickNanos = 20'000'000;
constexpr uint64_t kPageBytes = 256 << 10;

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
    steps = mover.Decide({*map_, table ? &*table : nullptr, now_, full, busy,
                          AbsentPartners(), nanos()});
    if (steps.propose && accepts) mover.Proposed(++last_);
    if (!steps.ask.empty()) asked = steps.ask[0];
    for (const auto& [node, pull] : steps.count) counting.push_back(node);
    if (!steps.pace.empty()) pace = steps.pace[0].second;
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
  // `at`: by default, the last proposal.
  void Apply(const kv::SlotChange& change, Index at = Index()) {
    auto next = kv::ApplySlotChange(table ? &*table : nullptr, change);
    const absl::Status outcome = next.status();
    if (absl::IsDataLoss(outcome)) {  // as the state machine does
      next = kv::ApplySlotChange(
          &*table, kv::Abandon{std::get<kv::ImportPage>(change).move, {}});
    }
    if (next.ok()) table = *std::move(next);
    mover.Applied(at ? at : last_, outcome);
  }
  Index last() const { return last_; }
  uint64_t nanos() const { return now_ * kTickNanos; }

  SlotMover mover;
  std::optional<kv::SlotTable> table;
  SlotMover::Steps steps;
  std::optional<SlotMover::Question> asked;  // the last request, until answered
  std::vector<NodeId> counting;              // asked for checksums
  PaceRequest pace;                          // the last one
  bool accepts = true;                       // proposals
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
  // The destination has all keys. Move 1 copies them from node 2, and asks the
  // nodes 3 and 1 for checksums.
  void CopyKeys() {
    Begin();
    source.Does<kv::BeginExport>();
    source.Does<kv::BeginExport>();
    destination.Does<kv::BeginImport>();
    ASSERT_EQ(destination.Look().ask.size(), 1u);
    kv::SlotPage page;
    page.applied = Index(20);
    page.records = {{"a", {5, "1"}}};
    page.changes = true;
    Push(page);
    EXPECT_EQ(destination.Does<kv::ImportPage>().records.size(), 1u);
    ASSERT_EQ(destination.steps.ask.size(), 1u);
    EXPECT_TRUE(destination.steps.ask[0].pull.changes);
    EXPECT_EQ(destination.counting, (std::vector{NodeId(3), NodeId(1)}));
  }
  // It also hears that there are no more changes.
  void GetReady() {
    CopyKeys();
    Count(1, {}, false);
    Count(3, {}, false);
    PushNoChanges();
    destination.Look();
  }
  void PushNoChanges() {
    kv::SlotPage page;
    page.applied = Index(20);
    page.changes = page.done = true;
    Push(page);
  }
  // A full page of the initial copy.
  void PushKeys(std::string cursor) {
    kv::SlotPage page;
    page.applied = Index(20);
    page.cursor = std::move(cursor);
    page.records = {{"a", {5, std::string(kPageBytes - 17, 'v')}}};
    Push(page);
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
    ASSERT_TRUE(destination.asked);
    const auto [node, pull] = *std::exchange(destination.asked, std::nullopt);
    destination.mover.OnPush(node,
                             {kDestination, pull.move, pull.number, page});
  }

  kv::ClusterMap map;
  MoverLeader source;
  MoverLeader destination;
};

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
  // With this entry the followers learn that the first one is committed.
  EXPECT_EQ(source.Does<kv::BeginExport>().move, 1u);
  EXPECT_FALSE(source.Look().propose);
  EXPECT_EQ(destination.Does<kv::BeginImport>().move, 1u);
  EXPECT_FALSE(destination.Look().propose);
  map.moves[0].cancelled = true;
  EXPECT_FALSE(source.Does<kv::EndExport>().taken);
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
  destination.mover.OnPush(second.node,
                           {kDestination, 1, second.pull.number, std::nullopt});
  EXPECT_NE(destination.Look().ask.at(0).node, second.node);
}

TEST_F(SlotMoverTest, TheNextMoveCopiesButDoesNotFenceBeforeTheMapIsUpdated) {
  GetReady();
  Begin({9});
  Begin({10});
  source.mover.OnPull(NodeId(4), destination.steps.ask.at(0).pull,
                      &*source.table, true);
  source.Does<kv::Fence>();
  source.Does<kv::Fence>();
  EXPECT_EQ(source.Does<kv::BeginExport>().move, 2u);
  EXPECT_EQ(source.Does<kv::BeginExport>().move, 2u);
  EXPECT_FALSE(source.Look().propose);
  PushLast();
  for (uint64_t node : {1, 3}) {
    destination.mover.OnCount(NodeId(node),
                              {kDestination, 1, {Index(30), true, {}}});
  }
  EXPECT_TRUE(destination.Does<kv::ImportPage>().cutover);
  EXPECT_EQ(destination.Does<kv::BeginImport>().move, 2u);
  destination.Look();
  kv::SlotPage page;
  page.applied = Index(20);
  page.changes = true;
  Push(page);
  destination.Does<kv::ImportPage>();
  for (const auto& [node, pull] : destination.steps.count) {
    destination.mover.OnCount(node, {kDestination, 2, {Index(30), false, {}}});
  }
  PushNoChanges();
  EXPECT_TRUE(destination.Look().ask.empty());
  End(1, true);
  EXPECT_TRUE(destination.Look().ask.at(0).pull.ready);
}

TEST_F(SlotMoverTest, ABoundedNumberOfPagesIsInFlight) {
  Begin();
  destination.Does<kv::BeginImport>();
  std::vector<std::pair<kv::SlotChange, Index>> log;
  for (destination.Look(); destination.asked && log.size() < 100;) {
    PushKeys(std::to_string(log.size()));
    ASSERT_TRUE(destination.Look().propose);
    log.emplace_back(*destination.steps.propose, destination.last());
  }
  ASSERT_EQ(log.size(), MoverOptions().window_pages);
  destination.Apply(log[0].first, log[0].second);
  EXPECT_EQ(destination.Look().ask.at(0).pull.cursor, "3");
  for (size_t n = 1; n < log.size(); ++n) {
    destination.Apply(log[n].first, log[n].second);
  }
  EXPECT_EQ(destination.table->imports.at(0).pages, log.size());
}

TEST_F(SlotMoverTest, TheCopyResumesFromTheTableAfterARejectedPage) {
  Begin();
  destination.Does<kv::BeginImport>();
  destination.Look();
  PushKeys("first");
  destination.Look();
  const Index first = destination.last();
  PushKeys("second");
  const kv::SlotChange second = *destination.Look().propose;
  destination.mover.Applied(first, absl::FailedPreconditionError("no"));
  EXPECT_TRUE(destination.Look(kAnswerTicks).ask.empty());
  destination.Apply(second);
  EXPECT_EQ(destination.Look(kAnswerTicks).ask.at(0).pull.cursor, "");
  // The same if Raft does not accept the proposal.
  PushKeys("first");
  destination.accepts = false;
  EXPECT_TRUE(destination.Look().propose);
  destination.accepts = true;
  EXPECT_FALSE(destination.Look().propose);
  EXPECT_EQ(destination.Look(kPollTicks).ask.at(0).pull.cursor, "");
}

TEST_F(SlotMoverTest, ALatePageFromAnotherPositionIsIgnored) {
  Begin();
  destination.Does<kv::BeginImport>();
  destination.Look();
  PushKeys("far");
  const SlotMover::Question late = destination.Look().ask.at(0);
  destination.mover.StepDown();  // and the page is lost
  destination.Look();
  PushKeys("near");
  destination.Does<kv::ImportPage>();
  destination.asked = late;
  PushKeys("further");
  EXPECT_FALSE(destination.Look().propose);
}

TEST_F(SlotMoverTest, ChecksumsRunBesideTheCopyUnlessClientsAreBusy) {
  Begin();
  destination.Does<kv::BeginImport>();
  destination.Look();
  kv::SlotPage page;
  page.applied = Index(20);
  page.cursor = "x";
  page.records = {{"a", {5, "1"}}};
  page.left_bytes = 1000;
  Push(page);
  destination.busy = true;
  EXPECT_TRUE(destination.Look().count.empty());
  destination.busy = false;
  EXPECT_EQ(destination.Look().count.size(), 2u);
}

TEST_F(SlotMoverTest, AnotherMemberIsAskedForAChecksumThatIsOverdue) {
  CopyKeys();
  Count(1, {}, false);
  PushNoChanges();
  EXPECT_FALSE(destination.Look(kPollTicks).ask.at(0).pull.ready);
  EXPECT_EQ(std::ranges::count(destination.counting, NodeId(2)), 0);
  Count(1, {}, false);
  destination.Look(kAnswerTicks - kPollTicks);
  EXPECT_EQ(std::ranges::count(destination.counting, NodeId(2)), 1);
  Count(2, {}, false);
  PushNoChanges();
  EXPECT_TRUE(destination.Look().ask.at(0).pull.ready);
}

TEST_F(SlotMoverTest, AllMembersAreAskedWhenTheLastPageWaits) {
  GetReady();
  PushLast();
  Count(1, {});
  EXPECT_TRUE(destination.Look(kPollTicks - 1).count.empty());
  EXPECT_EQ(destination.Look(1).count.at(0).first, NodeId(2));
  Count(2, {});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().cutover);
}

TEST_F(SlotMoverTest, APageFromAnOlderStateIsNotTaken) {
  Begin();
  destination.Does<kv::BeginImport>();
  destination.Look();
  kv::SlotPage page;
  page.applied = Index(20);
  page.cursor = "x";
  page.records = {{"a", {5, "1"}}};
  Push(page);
  destination.Does<kv::ImportPage>();
  EXPECT_EQ(destination.steps.ask.at(0).pull.least, Index(20));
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
  page.records = {{"b", {6, "2"}}};
  destination.mover.OnPush(NodeId(1),
                           {kDestination, pull.move, pull.number, page});
  EXPECT_FALSE(destination.Look().propose);
  Count(1, {});
  Count(3, {});
  const auto last = destination.Does<kv::ImportPage>();
  EXPECT_TRUE(last.cutover);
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
  ASSERT_EQ(destination.steps.count.size(), 2u);
  EXPECT_TRUE(destination.steps.count[0].second.fenced);
  PushLast();
  Count(1, {});
  Count(3, {}, false);  // of before the fence
  EXPECT_FALSE(destination.Look().propose);
  Count(3, {7, 7});
  EXPECT_FALSE(destination.Look().propose);
  EXPECT_EQ(destination.steps.count.at(0).first, NodeId(2));
  Count(2, {});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().cutover);
  EXPECT_TRUE(destination.table->served[kMoved[0]]);
  EXPECT_EQ(destination.mover.differed(), 0u);
}

TEST_F(SlotMoverTest, ACopyThatDiffersIsGivenUp) {
  GetReady();
  PushLast();
  Count(1, {1, 99});
  Count(3, {1, 99});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().cutover);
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
  source.Does<kv::BeginExport>();
  EXPECT_FALSE(source.Does<kv::EndExport>().taken);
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
  EXPECT_EQ(destination.steps.ask[0].pull.number, PullNumber(1, true, ""));
  EXPECT_TRUE(destination.steps.ask[0].pull.changes);
  EXPECT_FALSE(destination.steps.ask[0].pull.ready);
  // The former one had the slots fenced.
  kv::SlotPage page;
  page.applied = Index(40);
  page.changes = page.done = page.fenced = true;
  Push(page);
  Count(1, {});
  Count(3, {});
  EXPECT_TRUE(destination.Does<kv::ImportPage>().cutover);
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
  // The pages that arrive in `ticks`, if the source needs `page_ticks` for
  // each.
  uint64_t Pages(uint64_t ticks, uint64_t page_ticks) {
    const uint64_t before = pages_;
    for (uint64_t tick = 0; tick < ticks; ++tick) {
      if (destination.asked) ++waited_;
      destination.Look(1);
      if (source_busy) {
        destination.mover.OnPace(NodeId(1), {kDestination, 1, true});
      }
      while (destination.asked && waited_ >= page_ticks) {
        waited_ = 0;
        PushKeys(std::to_string(pages_++));
        destination.Does<kv::ImportPage>();
        destination.Look();
      }
    }
    return pages_ - before;
  }

  bool source_busy = false;

 private:
  uint64_t pages_ = 0;
  uint64_t waited_ = 0;
};

TEST_F(SlotMoverPaceTest, PagesKeepToTheRateLimit) {
  const uint64_t limit = MoverOptions().bytes_per_second / kPageBytes;
  const uint64_t pages = Pages(50, 0);
  EXPECT_GE(pages, limit);
  EXPECT_LE(pages, limit * 9 / 8);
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
  page.records = {{"a", {5, std::string(256 << 10, 'v')}}};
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

TEST_F(SlotMoverPaceTest, TheCopyYieldsToClientsOfEitherGroup) {
  EXPECT_NEAR(Pages(100, 1), 100, 2);
  destination.busy = true;
  EXPECT_NEAR(Pages(100, 1), 25, 2);
  destination.busy = false;
  EXPECT_NEAR(Pages(100, 1), 100, 2);
  source_busy = true;
  EXPECT_NEAR(Pages(100, 1), 25, 2);
  // Pauses are bounded: 20 ticks of work, then 10 instead of 60.
  EXPECT_NEAR(Pages(300, 20), 10, 1);
}

class ClientLoadTest : public ::testing::Test {
 protected:
  // Observes `tenths` of a second, each with `requests` of that latency.
  bool Busy(int tenths, uint64_t requests, uint64_t micros, size_t kind = 0) {
    for (; tenths > 0; --tenths) {
      totals_.kinds[kind].requests += requests;
      totals_.kinds[kind].latency_micros += requests * micros;
      load_.Observe(totals_, now_ += 100'000'000);
    }
    return load_.busy();
  }

  ClientLoad load_;
  ClientLoad::Totals totals_;
  uint64_t now_ = 0;
};

TEST_F(ClientLoadTest, WaitingForDistantServersIsNoLoad) {
  EXPECT_FALSE(Busy(100, 300, 50'000));
  EXPECT_FALSE(Busy(1, 300, 90'000));
}

TEST_F(ClientLoadTest, ManyRequestsKeysOrBytesAreALoad) {
  EXPECT_TRUE(Busy(1, 2000, 100));
  EXPECT_FALSE(Busy(5, 0, 0));
  totals_.written_keys += 20'000;
  EXPECT_TRUE(Busy(1, 10, 100));
  EXPECT_FALSE(Busy(5, 0, 0));
  totals_.written_bytes += 10 << 20;
  EXPECT_TRUE(Busy(1, 10, 100));
}

TEST_F(ClientLoadTest, ClientsThatAreSlowedDownSufferForAWhile) {
  EXPECT_FALSE(Busy(10, 200, 2000));
  EXPECT_TRUE(Busy(1, 50, 8000));
  EXPECT_TRUE(Busy(4, 200, 2000));
  EXPECT_FALSE(Busy(1, 200, 2000));
}

TEST_F(ClientLoadTest, EachKindOfRequestHasItsOwnUsualLatency) {
  EXPECT_FALSE(Busy(10, 200, 50));
  EXPECT_FALSE(Busy(10, 200, 5000, /*kind=*/1));
}

TEST_F(ClientLoadTest, ALastingChangeBecomesUsual) {
  EXPECT_FALSE(Busy(10, 200, 2000));
  EXPECT_TRUE(Busy(10, 200, 20'000));
  EXPECT_FALSE(Busy(1000, 200, 20'000));
}

Operation WriteOf(std::string key, size_t bytes, kv::Label kind = label::kPut) {
  Operation write;
  label::Set(&write, kind);
  write.key = std::move(key);
  write.value.assign(bytes, 'v');
  return write;
}

// The source sends one page of four changes per tick, while writers add more.
class SlotMoverWritersTest : public SlotMoverTest {
 protected:
  static constexpr size_t kValueBytes = 1000;

  SlotMoverWritersTest() { CopyKeys(); }
  // True when the destination requests the fence.
  bool Run(uint64_t writers, kv::Label kind) {
    for (int tick = 0; tick < 1000; ++tick) {
      destination.Look(1);
      if (destination.asked && destination.asked->pull.ready) return true;
      Write(writers, kind);
      for (uint64_t node : {1, 3}) Count(node, {}, false);
      if (destination.asked) SendPage();
      if (const auto progress = destination.mover.progress()) {
        if (!progress->problem.empty()) problem = progress->problem;
      }
    }
    return false;
  }

  uint64_t written = 20;
  uint64_t copied = 0;
  bool delayed = false;
  std::string problem;

 private:
  // Each writer has one write in flight, and starts one per tick at most.
  void Write(uint64_t writers, kv::Label kind) {
    const kv::SlotTable* table = &*source.table;
    const uint64_t now = destination.nanos();
    throttle_.Limit(table, destination.pace, now);
    const WriteThrottle::Released released = throttle_.Release(table, now);
    EXPECT_TRUE(released.rejected.empty());
    written += released.admitted.size();
    waiting_ -= released.admitted.size();
    for (uint64_t n = waiting_; n < writers; ++n) {
      Operation write =
          WriteOf("a", kind == label::kAppend ? 1 : kValueBytes, kind);
      ++(throttle_.Delay(table, &write, now) ? waiting_ : written);
    }
    delayed = delayed || waiting_ > 0;
    destination.mover.OnPace(
        NodeId(2), {kDestination, 1, false, true, throttle_.Slows(1, now)});
  }
  void SendPage() {
    kv::SlotPage page;
    page.applied = Index(20 + written);
    page.changes = true;
    while (copied < written && page.records.size() < 4) {
      page.records.push_back({"a", {++copied, std::string(kValueBytes, 'v')}});
    }
    kv::AppendBigEndian64(&page.cursor, copied);
    page.last_version = written;
    page.done = copied == written;
    Push(page);
    if (destination.Look().propose) {
      destination.Apply(*destination.steps.propose);
    }
  }

  WriteThrottle throttle_;
  uint64_t waiting_ = 0;
};

TEST_F(SlotMoverWritersTest, WritersThatTheCopyOutrunsAreNotSlowed) {
  EXPECT_TRUE(Run(2, label::kPut));
  EXPECT_FALSE(delayed);
  EXPECT_EQ(problem, "");
}

TEST_F(SlotMoverWritersTest, FasterWritersAreSlowedUntilTheFence) {
  EXPECT_TRUE(Run(12, label::kPut));
  EXPECT_TRUE(delayed);
  EXPECT_LE(written - copied, 4u);
  EXPECT_EQ(problem,
            "slowing down writes to these slots until the copy catches up");
}

TEST_F(SlotMoverWritersTest, SmallAppendsToLargeValuesAreSlowedToo) {
  EXPECT_TRUE(Run(12, label::kAppend));
  EXPECT_TRUE(delayed);
}

class WriteThrottleTest : public SlotMoverTest {
 protected:
  // One write uses up the tokens for a second, and the next one waits.
  WriteThrottleTest() {
    Begin();
    source.Does<kv::BeginExport>();
    throttle.Limit(&*source.table, {kSource, 1, kDestination, {1000, 0}}, 1);
    EXPECT_FALSE(Delays("a"));
    EXPECT_TRUE(Delays("b"));
  }
  bool Delays(std::string key) {
    Operation write = WriteOf(std::move(key), 5000);
    return throttle.Delay(&*source.table, &write, 1);
  }
  WriteThrottle::Released Release(uint64_t now) {
    return throttle.Release(&*source.table, now);
  }

  WriteThrottle throttle;
};

TEST_F(WriteThrottleTest, OtherSlotsAreNotDelayed) {
  EXPECT_FALSE(Delays("c"));
  EXPECT_TRUE(Release(2).admitted.empty());
}

TEST_F(WriteThrottleTest, TheDelayAndTheQueueAreBounded) {
  for (size_t n = 0; n < PacedWrites::kMaxDelayedWrites; ++n) {
    Operation write = WriteOf("a", 0);
    ASSERT_TRUE(throttle.Delay(&*source.table, &write, 1));
  }
  EXPECT_EQ(Release(2).rejected.size(), 1u);
  EXPECT_EQ(Release(1 + PacedWrites::kMaxDelayNanos).rejected.size(),
            PacedWrites::kMaxDelayedWrites);
}

TEST_F(WriteThrottleTest, TheLimitExpires) {
  EXPECT_EQ(Release(1 + WriteThrottle::kExpiryNanos).admitted.size(), 1u);
  EXPECT_FALSE(throttle.active());
}

TEST_F(WriteThrottleTest, TheDestinationLiftsTheLimit) {
  throttle.Limit(&*source.table, {kSource, 1, kDestination}, 2);
  EXPECT_EQ(Release(2).admitted.size(), 1u);
  EXPECT_FALSE(throttle.active());
}

TEST_F(WriteThrottleTest, TheFenceEndsTheLimit) {
  source.Apply(kv::Fence{1});
  EXPECT_EQ(Release(2).admitted.size(), 1u);
  EXPECT_FALSE(throttle.active());
}

}  // namespace
}  // namespace kv739::server
