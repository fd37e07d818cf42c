// A leader whose log contradicts what a follower has committed: disks were put
// back to older copies. The core says so and changes nothing.
#include <gtest/gtest.h>

#include "tests/support/raft/raft_fixture.h"

namespace kv739::raft {
namespace {

class ContradictionTest : public ::testing::Test {
 protected:
  // Entries 1 to 4 are committed, of terms 1 1 2 2.
  static CoreUnderTest::State Committed() {
    CoreUnderTest::State state;
    state.log = {1, 1, 2, 2};
    state.hard_state.commit = Index(4);
    return state;
  }
  ContradictionTest() : core(Committed()) { core.Turn(); }
  // From a leader that has had other entries since the second.
  void Append(uint64_t term) {
    EXPECT_TRUE(
        core.Answer(2,
                    AppendEntries{
                        Term(term), At(1, 2), Index(2), {Command(term, 3)}})
            .empty());
  }

  CoreUnderTest core;
};

TEST_F(ContradictionTest, IsSaidAndNothingIsCutOff) {
  EXPECT_FALSE(core->contradiction());
  Append(5);
  core.Ticks(3);
  Append(5);
  const auto found = core->contradiction();
  ASSERT_TRUE(found.has_value());
  EXPECT_EQ(found->term, Term(5));
  EXPECT_EQ(found->leader, NodeId(2));
  EXPECT_EQ(found->index, Index(3));
  EXPECT_EQ(found->ticks, 3u);
  EXPECT_EQ(core->last_index(), Index(4));
  EXPECT_EQ(core->commit(), Index(4));
}

TEST_F(ContradictionTest, AnEarlierLeaderIsNoReason) {
  core.Answer(3, Heartbeat{Term(6), Index(0), 0});
  core.Answer(2, AppendEntries{Term(5), At(1, 2), Index(2), {Command(5, 3)}});
  EXPECT_FALSE(core->contradiction());
}

TEST_F(ContradictionTest, EndsWithItsLeader) {
  Append(5);
  EXPECT_TRUE(core->contradiction());
  core.Answer(3, Heartbeat{Term(6), Index(0), 0});
  EXPECT_FALSE(core->contradiction());
}

TEST_F(ContradictionTest, WhatAgreesIsNone) {
  core.Answer(2, AppendEntries{Term(5), At(1, 2), Index(2), {Command(2, 3)}});
  core.Answer(2, AppendEntries{Term(5), At(2, 4), Index(4), {Command(5, 5)}});
  EXPECT_FALSE(core->contradiction());
  EXPECT_EQ(core->last_index(), Index(5));
}

// Behind the start of the log only the terms' order is left to go by.
TEST_F(ContradictionTest, IsSeenWhereTheLogWasCut) {
  core->Compact(Index(4));
  Append(5);
  EXPECT_TRUE(core->contradiction());
}

TEST_F(ContradictionTest, AMemberThatHasForgottenIsNamed) {
  CoreUnderTest leader;
  leader.BecomeLeader();
  leader.AcknowledgeAll({2, 3});
  leader.Receive(3, AppendEntriesResponse{
                        leader->term(), false, leader->last_index(), {}});
  const Ready ready = leader->TakeReady();
  ASSERT_EQ(ready.forgetful.size(), 1u);
  EXPECT_EQ(ready.forgetful[0].peer, NodeId(3));
  EXPECT_EQ(ready.forgetful[0].index, leader->last_index());
}

}  // namespace
}  // namespace kv739::raft
