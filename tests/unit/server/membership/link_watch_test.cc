#include "server/membership/link_watch.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace kv739::server {
namespace {

class LinkWatchTest : public ::testing::Test {
 protected:
  // With a rate, this server's link holds up its commits.
  void Pass(int seconds, std::optional<uint64_t> rate = std::nullopt) {
    for (int n = 0; n < seconds; ++n) {
      for (const auto& [peer, told] : told_) watch_.OnPeerRate(peer, told);
      if (rate) watch_.NoteHeldUp();
      watch_.NoteCommitted(rate.value_or(1'000'000));
      own_rate_ = watch_.Tick();
    }
  }

  const raft::NodeId second_{2};
  const raft::NodeId third_{3};
  const std::vector<raft::NodeId> voters_ = {raft::NodeId(1), second_, third_};
  std::map<raft::NodeId, uint64_t> told_;
  std::optional<uint64_t> own_rate_;
  LinkWatch watch_;
};

TEST_F(LinkWatchTest, AShortStallIsNoSlowLink) {
  Pass(4, 100);
  EXPECT_TRUE(watch_.is_full());
  Pass(1);
  EXPECT_FALSE(watch_.IsSlow(voters_));
  EXPECT_EQ(own_rate_, std::nullopt);
}

TEST_F(LinkWatchTest, ALeaderHandsOverAndIsBlamedIfItsSuccessorDoesWell) {
  Pass(6, 100);
  EXPECT_TRUE(watch_.IsSlow(voters_));
  EXPECT_EQ(own_rate_, 100);
  EXPECT_FALSE(watch_.WasSlow());
  Pass(15);
  EXPECT_FALSE(watch_.IsSlow(voters_));
  EXPECT_TRUE(watch_.WasSlow());
  Pass(300);
  EXPECT_FALSE(watch_.WasSlow());
  EXPECT_EQ(own_rate_, std::nullopt);
}

TEST_F(LinkWatchTest, ALeaderIsNotBlamedIfItsSuccessorDoesNoBetter) {
  Pass(6, 100);
  Pass(7);
  told_[second_] = 110;
  Pass(20);
  EXPECT_FALSE(watch_.WasSlow());
}

TEST_F(LinkWatchTest, AFutileHandOverIsNotRepeatedUntilTheRateFalls) {
  told_[second_] = 110;
  Pass(10, 100);
  told_.clear();
  Pass(1000, 100);
  EXPECT_FALSE(watch_.IsSlow(voters_));
  Pass(4, 20);
  EXPECT_TRUE(watch_.IsSlow(voters_));
  EXPECT_TRUE(watch_.MayBeFaster(second_));
}

TEST_F(LinkWatchTest, AnotherMixOfRequestsCausesNoHandOver) {
  told_[second_] = 220;
  Pass(20, 100);
  EXPECT_FALSE(watch_.IsSlow(voters_));
}

TEST_F(LinkWatchTest, AnOverloadedLeaderDoesNotReturnToTheSlowServer) {
  told_[second_] = 10;
  Pass(10, 100);
  EXPECT_FALSE(watch_.MayBeFaster(second_));
  EXPECT_TRUE(watch_.MayBeFaster(third_));
}

}  // namespace
}  // namespace kv739::server
