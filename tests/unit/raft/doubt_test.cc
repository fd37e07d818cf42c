// Replicas whose disk may be an old copy.
#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "tests/support/raft/raft_fixture.h"

namespace kv739::raft {
namespace {

CoreUnderTest::State InDoubt() {
  CoreUnderTest::State state = WithLog({1, 1, 1}, /*commit=*/1);
  state.in_doubt = true;
  return state;
}

// Node 1 gets the pre-vote and the vote of these nodes; whether it then leads.
bool WinsWith(const CoreUnderTest::State& state,
              const std::vector<uint64_t>& trusted,
              const std::vector<uint64_t>& doubted) {
  CoreUnderTest core(state);
  core.Ticks(core.options.election_timeout_ticks);
  const Term next = core->term() + 1;
  for (const bool pre_vote : {true, false}) {
    for (const uint64_t id : trusted)
      core.Answer(id, RequestVoteResponse{next, pre_vote, true, false});
    for (const uint64_t id : doubted)
      core.Answer(id, RequestVoteResponse{next, pre_vote, true, true});
  }
  EXPECT_EQ(core->in_doubt(), state.in_doubt && !core->IsLeader());
  return core->IsLeader();
}

// How many ticks of heartbeats from node 2 pass until the first response.
uint64_t TicksUntilResponse(CoreUnderTest* core, uint64_t interval) {
  uint64_t ticks = 0;
  while (core->Answer(2, Heartbeat{Term(2), Index(1)}).empty()) {
    core->Ticks(interval);
    ticks += interval;
  }
  return ticks;
}

TEST(DoubtTest, ACandidateNeedsAMajorityWithoutDoubtOrAllVoters) {
  EXPECT_FALSE(WinsWith(WithLog({1}), {}, {2}));
  EXPECT_TRUE(WinsWith(WithLog({1}), {3}, {2}));
  EXPECT_FALSE(WinsWith(InDoubt(), {2}, {}));
  EXPECT_TRUE(WinsWith(InDoubt(), {}, {2, 3}));
  CoreUnderTest::State state = InDoubt();
  state.voters = Nodes({1});
  EXPECT_TRUE(WinsWith(state, {}, {}));
  state.voters = Nodes({1, 2, 3, 4, 5});
  EXPECT_FALSE(WinsWith(state, {2, 3}, {4}));
  EXPECT_TRUE(WinsWith(state, {2, 3, 4}, {}));
}

TEST(DoubtTest, BothHalvesOfAJointConfigurationCount) {
  CoreUnderTest::State state = WithLog({1});
  state.outgoing = Nodes({1, 4, 5});
  EXPECT_FALSE(WinsWith(state, {2}, {4}));
  EXPECT_TRUE(WinsWith(state, {2, 5}, {4}));
}

TEST(DoubtTest, AVoterSaysSoAndFollowsItsCandidateAtOnce) {
  CoreUnderTest core(InDoubt());
  for (const bool pre_vote : {true, false}) {
    const auto votes = Of<RequestVoteResponse>(
        core.Answer(2, RequestVote{Term(2), At(1, 3), pre_vote}));
    ASSERT_EQ(votes.size(), 1u);
    EXPECT_TRUE(votes[0].granted && votes[0].in_doubt);
  }
  EXPECT_EQ(TicksUntilResponse(&core, 2), 0u);
}

TEST(DoubtTest, AnyOtherLeaderMustOutlastItsQuorumCheck) {
  CoreUnderTest core(InDoubt());
  const uint64_t timeout = core.options.election_timeout_ticks;
  const AppendEntries append{Term(2), At(1, 3), Index(1), {Command(2, 4)}};
  EXPECT_TRUE(core.Answer(2, append).empty());
  EXPECT_EQ(TicksUntilResponse(&core, 2), 2 * timeout);
  EXPECT_TRUE(Of<AppendEntriesResponse>(core.Answer(2, append)).at(0).success);
  EXPECT_TRUE(core.Answer(3, Heartbeat{Term(3), Index(1)}).empty());

  // Time in which the leader may have been paused does not count.
  CoreUnderTest patient(InDoubt());
  EXPECT_EQ(TicksUntilResponse(&patient, 4), 4 * timeout);
}

TEST(DoubtTest, ItEndsWhenTheReplicaHasCaughtUp) {
  CoreUnderTest core(InDoubt());
  TicksUntilResponse(&core, 2);
  // The original has replaced entries 2 and 3, and acknowledged that.
  Heartbeat heartbeat{Term(2), Index(3)};
  const auto responses = Of<AppendEntriesResponse>(core.Answer(2, heartbeat));
  ASSERT_EQ(responses.size(), 1u);
  EXPECT_FALSE(responses[0].success);
  EXPECT_EQ(core->commit(), Index(1));

  core.Receive(
      2, AppendEntries{
             Term(2), At(1, 1), Index(3), {Command(2, 2), Command(2, 3)}});
  core.Answer(2, heartbeat);
  EXPECT_TRUE(core->in_doubt());  // the entries were not durable yet
  heartbeat.behind = true;
  core.Answer(2, heartbeat);
  EXPECT_TRUE(core->in_doubt());
  heartbeat.behind = false;
  core.Answer(2, heartbeat);
  EXPECT_FALSE(core->in_doubt());
}

}  // namespace
}  // namespace kv739::raft
