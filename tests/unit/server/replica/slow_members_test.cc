// What a leader remembers of the members that fail to catch up.
#include "server/replica/snapshot/slow_members.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <utility>
#include <vector>

namespace kv739::server {
namespace {

class SlowMembersTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kSecond = 1'000'000'000;
  static constexpr uint64_t kTickMs = 20;
  static constexpr raft::NodeId kMember{2};

  bool Fail() { return slow_.NoteFailure(kMember, ++snapshot_, now_); }
  // Whether a failure is still known once the leader has these peers.
  bool RemembersWith(std::vector<raft::PeerProgress> peers) {
    Fail();
    raft::CoreStatus core;
    core.peers = std::move(peers);
    slow_.Update(core, kTickMs);
    return !slow_.empty();
  }

  SlowMembers slow_;
  raft::Index snapshot_;
  uint64_t now_ = kSecond;
};

TEST_F(SlowMembersTest, PausesDoubleUpToALimit) {
  for (const uint64_t seconds : {5, 10, 20, 40, 80, 160, 160}) {
    EXPECT_TRUE(Fail());
    EXPECT_FALSE(slow_.NoteFailure(kMember, snapshot_, now_ + 1));
    EXPECT_FALSE(slow_.IsPaused(raft::NodeId(3), now_));
    now_ += seconds * kSecond;
    EXPECT_TRUE(slow_.IsPaused(kMember, now_ - 1));
    EXPECT_FALSE(slow_.IsPaused(kMember, now_));
  }
}

TEST_F(SlowMembersTest, OneFailureDoesNotLeadToAReplacement) {
  Fail();
  now_ += 3600 * kSecond;
  EXPECT_EQ(slow_.FailingNanos(kMember, now_), 0u);
  Fail();
  EXPECT_EQ(slow_.FailingNanos(kMember, now_), 3600 * kSecond);
}

TEST_F(SlowMembersTest, ForgetsAMemberThatHasCaughtUpOrIsDownOrHasLeft) {
  EXPECT_TRUE(
      RemembersWith({{.id = kMember, .silent_ticks = 499, .behind = true}}));
  EXPECT_FALSE(RemembersWith({{.id = kMember, .behind = false}}));
  EXPECT_FALSE(
      RemembersWith({{.id = kMember, .silent_ticks = 500, .behind = true}}));
  EXPECT_FALSE(RemembersWith({}));
}

}  // namespace
}  // namespace kv739::server
