// What ends a move or a wait when the other party never returns.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/membership/forced_cancel.h"
#include "server/membership/wait_times.h"
#include "server/replica/move/move_aborts.h"
#include "server/replica/move/slot_mover.h"

namespace kv739::server {
namespace {

// Group 0 owns all slots and moves two of them to group 1.
class LostGroupTest : public ::testing::Test {
 protected:
  static constexpr raft::GroupId kFrom{0};
  static constexpr raft::GroupId kTo{1};
  static constexpr uint64_t kLostTicks = 100;

  LostGroupTest() {
    kv::ClusterFile file;
    for (int i = 0; i < 10; ++i) {
      file.servers.emplace_back().address = {absl::StrCat("h", i), 5000};
    }
    map_ = kv::InitialClusterMap(file);
    map_.feature_level = 1;
    map_.slots.assign(kv::kSlotCount, kFrom);
    Do(kv::StartMove{{7, 8}, kTo});
    Pass(0);
  }

  void Do(const kv::DirectoryChange& change) {
    const auto after = kv::ApplyDirectoryChange(&map_, change);
    ASSERT_TRUE(after.ok()) << after.status();
    map_ = *after;
  }
  auto Reachable() const {
    return [this](raft::NodeId node) { return !down_.contains(node); };
  }
  void Stop(raft::GroupId group, size_t servers) {
    for (size_t i = 0; i < servers; ++i) {
      down_.insert(map_.FindGroup(group)->members[i]);
    }
    Pass(0);
  }
  void Pass(uint64_t ticks) {
    now_ += ticks;
    waits_.Observe(map_, Reachable(), now_);
  }
  static void Apply(std::optional<kv::SlotTable>* table,
                    const kv::SlotChange& change) {
    const auto after = kv::ApplySlotChange(
        table->has_value() ? &table->value() : nullptr, change);
    ASSERT_TRUE(after.ok()) << after.status();
    *table = *after;
  }
  // A newly elected leader of the group does all that it can do alone.
  void Lead(raft::GroupId group, std::optional<kv::SlotTable>* table) {
    SlotMover mover({}, group);
    for (uint64_t step = 1; step < 10; ++step) {
      SlotMover::View view{map_, table->has_value() ? &table->value() : nullptr,
                           now_};
      view.absent =
          FindAbsentPartners(map_, group, Reachable(), waits_, kLostTicks);
      view.absent.short_member = short_member_;
      const SlotMover::Steps steps = mover.Decide(view);
      for (const kv::DirectoryChange& change : steps.tell) Do(change);
      if (!steps.propose) return;
      mover.Proposed(raft::Index(step));
      Apply(table, *steps.propose);
      mover.Applied(raft::Index(step), absl::OkStatus());
    }
    ADD_FAILURE() << "the leader does not come to an end";
  }

  kv::ClusterMap map_;
  std::set<raft::NodeId> down_;
  raft::NodeId short_member_;
  uint64_t now_ = 0;
  WaitTimes waits_{20};
  std::optional<kv::SlotTable> source_;
  std::optional<kv::SlotTable> destination_;
};

TEST_F(LostGroupTest, TheSourceAbortsAloneAndCanNeverFenceAfterwards) {
  Lead(kTo, &destination_);
  Stop(kTo, 3);
  Pass(kLostTicks - 1);
  Lead(kFrom, &source_);
  EXPECT_EQ(map_.moves.size(), 1u);
  Pass(1);
  Lead(kFrom, &source_);
  EXPECT_TRUE(map_.moves.empty());
  EXPECT_EQ(map_.OwnerOf(7), kFrom);
  EXPECT_TRUE(source_.value().served[7]);
  EXPECT_TRUE(source_.value().exports.empty());
  EXPECT_FALSE(kv::ApplySlotChange(&source_.value(), kv::Fence{1}).ok());

  // The destination returns and deletes its partial copy.
  ASSERT_EQ(destination_.value().imports.size(), 1u);
  Lead(kTo, &destination_);
  EXPECT_TRUE(destination_.value().imports.empty());
}

TEST_F(LostGroupTest, ADestinationWithAShortMemberAborts) {
  Lead(kTo, &destination_);
  ASSERT_EQ(destination_.value().imports.size(), 1u);
  short_member_ = map_.FindGroup(kTo)->members.back();
  Lead(kTo, &destination_);
  EXPECT_TRUE(destination_.value().imports.empty());
  EXPECT_TRUE(map_.moves.empty());
  EXPECT_EQ(map_.OwnerOf(7), kFrom);
}

TEST_F(LostGroupTest, AMinorityThatIsDownAbortsNothing) {
  Stop(kTo, 2);
  Pass(10 * kLostTicks);
  Lead(kFrom, &source_);
  EXPECT_EQ(map_.moves.size(), 1u);
}

TEST_F(LostGroupTest, CancelledMovesEndAtOnceWhetherBegunOrNot) {
  Lead(kFrom, &source_);
  Do(kv::StartMove{{9}, kTo});
  Stop(kTo, 5);
  Do(kv::CancelMove{1});
  Do(kv::CancelMove{2});
  Lead(kFrom, &source_);
  EXPECT_TRUE(map_.moves.empty());
  EXPECT_EQ(source_.value().ended[9], 2u);
}

TEST_F(LostGroupTest, TheDestinationAbortsWhenTheSourceIsLost) {
  Do(kv::MoveEnded{1, true});
  Do(kv::StartMove{{7}, kFrom});
  Lead(kFrom, &source_);
  ASSERT_EQ(source_.value().imports.size(), 1u);
  Stop(kTo, 3);
  Pass(kLostTicks);
  Lead(kFrom, &source_);
  EXPECT_TRUE(map_.moves.empty());
  EXPECT_EQ(map_.OwnerOf(7), kTo);
}

TEST_F(LostGroupTest, PastTheFenceItTakesAnOperator) {
  Lead(kFrom, &source_);
  Apply(&source_, kv::Fence{1});
  EXPECT_THAT(PlanForcedCancel(map_, 1, Reachable()).status().ToString(),
              ::testing::HasSubstr("has a live majority"));
  Stop(kTo, 5);
  Do(kv::CancelMove{1});
  Pass(10 * kLostTicks);
  Lead(kFrom, &source_);
  EXPECT_FALSE(source_.value().served[7]);

  EXPECT_TRUE(
      absl::IsNotFound(PlanForcedCancel(map_, 2, Reachable()).status()));
  kv::ClusterMap with_slots = map_;
  with_slots.slots[0] = kTo;
  EXPECT_THAT(PlanForcedCancel(with_slots, 1, Reachable()).status().ToString(),
              ::testing::HasSubstr("owns other slots"));
  const auto changes = PlanForcedCancel(map_, 1, Reachable());
  ASSERT_TRUE(changes.ok()) << changes.status();
  for (const kv::DirectoryChange& change : *changes) Do(change);
  Lead(kFrom, &source_);
  EXPECT_TRUE(source_.value().served[7]);
  EXPECT_EQ(map_.FindGroup(kTo), nullptr);
}

TEST_F(LostGroupTest, TimeDoesNotCountWhileThisServerIsCutOff) {
  Stop(kTo, 5);
  Pass(30);
  Stop(kFrom, 4);
  Pass(1000);
  EXPECT_EQ(waits_.WithoutMajority(*map_.FindGroup(kTo)), 30u);
}

TEST_F(LostGroupTest, ARestartedServerInheritsWhatItCannotKnow) {
  const std::vector<raft::NodeId> members = map_.FindGroup(kTo)->members;
  Stop(kTo, 2);
  Pass(500);
  const std::string others = waits_.Encode();

  WaitTimes restarted(10);  // ticks half as long
  restarted.Observe(
      map_, [&](raft::NodeId node) { return node != members[0]; }, 0);
  restarted.Observe(map_, Reachable(), 1);
  restarted.Inherit(others.substr(0, 5));
  EXPECT_EQ(restarted.MoveOpen(1), 1u) << "a truncated message";
  restarted.Inherit(others);
  EXPECT_EQ(restarted.MoveOpen(1), 1000u);
  EXPECT_EQ(restarted.Unreachable(members[0]), 1000u);
  EXPECT_EQ(restarted.Unreachable(members[1]), 0u) << "it has reached this one";

  WaitTimes late(20);
  late.Observe(map_, Reachable(), 0);
  late.Observe(map_, Reachable(), WaitTimes::kInheritMs / 20);
  EXPECT_FALSE(late.Inherits());
}

}  // namespace
}  // namespace kv739::server
