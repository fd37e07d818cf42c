// Members that answer heartbeats, but lag or are slow (raft/health.cc).
#include <gtest/gtest.h>

#include "tests/support/raft/raft_fixture.h"

namespace kv739::raft {
namespace {

class HealthTest : public ::testing::Test {
 protected:
  HealthTest() {
    core_.BecomeLeader();
    core_.AcknowledgeAll({2, 3});
  }
  void HearBoth() {
    for (const uint64_t peer : {2, 3})
      core_.Receive(peer, HeartbeatResponse{core_->term(), 0});
  }
  // Whether the leader finds its disk slow within a period in which its syncs
  // end every `own` ticks, and those of its followers every `others`.
  bool FindsSlowDisk(uint32_t own, uint32_t others) {
    bool slow = false;
    for (uint32_t tick = 1; tick <= 5 * second_; ++tick) {
      core_.Propose();
      for (const uint64_t peer : {2, 3}) {
        if (tick % others != 0) continue;
        core_.Receive(peer, AppendEntriesResponse{
                                core_->term(), true, core_->last_index(), {}});
      }
      while (core_->HasReady()) core_->TakeReady();
      if (tick % own == 0)
        core_->Persisted({core_->term(), {core_->term(), core_->last_index()}});
      HearBoth();
      core_->Tick();
      slow = slow || core_->TakeSlowDisk();
    }
    return slow;
  }

  CoreUnderTest core_;
  const uint32_t second_ = core_.options.ticks_per_second;
};

TEST_F(HealthTest, AMemberCountsWhileItHasWhatWasCommittedASecondAgo) {
  core_.Propose();
  core_.Turn();
  core_.AcknowledgeAll({2});
  for (uint32_t tick = 0; tick <= second_; ++tick) {
    EXPECT_FALSE(core_->Status().peers[1].behind) << tick;
    core_.Ticks(1);
    HearBoth();
  }
  EXPECT_FALSE(core_->Status().peers[0].behind);
  EXPECT_TRUE(core_->Status().peers[1].behind);
  core_.AcknowledgeAll({3});
  EXPECT_FALSE(core_->Status().peers[1].behind);
}

TEST_F(HealthTest, AfterAQuickRestartItNeedsAllThatItHasMissed) {
  core_->PeerGone(NodeId(3));
  core_.Propose();
  core_.Turn();
  core_.AcknowledgeAll({2});
  core_.Ticks(1);
  HearBoth();
  EXPECT_TRUE(core_->Status().peers[1].behind);
  core_.AcknowledgeAll({3});
  EXPECT_FALSE(core_->Status().peers[1].behind);
}

TEST_F(HealthTest, SilenceSendsNoEntryAgain) {
  core_.Propose();
  core_.Turn();
  for (int tick = 0; tick < 50; ++tick) {
    core_.AcknowledgeAll({2});
    for (const Envelope& sent : core_.Ticks(1)) {
      const auto* append = std::get_if<AppendEntries>(&sent.message);
      EXPECT_TRUE(append == nullptr || append->entries.empty()) << tick;
    }
  }
  EXPECT_TRUE(core_->IsLeader());
}

TEST_F(HealthTest, ABacklogIsNoSilence) {
  for (int tick = 0; tick < 50; ++tick) {
    core_.Ticks(1);
    core_->PeerDelayed(NodeId(2), 1);
  }
  EXPECT_TRUE(core_->IsLeader());
  core_.Ticks(20);
  EXPECT_FALSE(core_->IsLeader());
}

TEST_F(HealthTest, ALeaderThatHasResignedCampaignsLast) {
  core_->Resign();
  EXPECT_TRUE(core_.Ticks(60 * second_).empty());
  EXPECT_FALSE(core_.Ticks(2 * core_.options.election_timeout_ticks).empty());
}

TEST_F(HealthTest, ALeaderThatHasResignedCampaignsNextIfAVoterIsGone) {
  core_->Resign();
  core_->PeerGone(NodeId(3));
  EXPECT_TRUE(core_.Ticks(2 * core_.options.election_timeout_ticks).empty());
  EXPECT_FALSE(core_.Ticks(core_.options.election_timeout_ticks).empty());
}

TEST_F(HealthTest, ALeadersDiskIsSlowIfAMajorityIsFaster) {
  EXPECT_TRUE(FindsSlowDisk(8, 1));
}
TEST_F(HealthTest, EquallySlowDisksAreNoObstacle) {
  EXPECT_FALSE(FindsSlowDisk(8, 8));
}
TEST_F(HealthTest, ShortWaitsAreNoObstacle) {
  EXPECT_FALSE(FindsSlowDisk(2, 1));
}

TEST(FollowerHealthTest, CountsAtOnceIfItHasMissedNothing) {
  CoreUnderTest core({.log = {1, 1}});
  core.Answer(2, AppendEntries{Term(1), At(1, 2), Index(3), {}});
  EXPECT_FALSE(core->Status().has_counted);
  core.Answer(2, AppendEntries{Term(1), At(1, 2), Index(2), {}});
  EXPECT_TRUE(core->Status().has_counted);
}

TEST(FollowerHealthTest, HasCountedOnceALeaderHasSaidSo) {
  CoreUnderTest core;
  core.Answer(2, Heartbeat{.term = Term(1), .behind = true});
  EXPECT_FALSE(core->Status().has_counted);
  core.Answer(2, Heartbeat{.term = Term(1)});
  core.Answer(2, Heartbeat{.term = Term(1), .behind = true});
  EXPECT_TRUE(core->Status().has_counted);
}

}  // namespace
}  // namespace kv739::raft
