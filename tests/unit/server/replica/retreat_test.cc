// Whom a leader asks that should not lead.
#include "server/replica/retreat.h"

#include <gtest/gtest.h>

namespace kv739::server {
namespace {

using raft::Index;
using raft::NodeId;

raft::CoreStatus Leader() {
  raft::CoreStatus status;
  for (uint64_t id = 2; id <= 5; ++id) {
    raft::PeerProgress peer;
    peer.id = NodeId(id);
    peer.match = Index(100 + id);
    peer.recently_active = true;
    status.peers.push_back(peer);
  }
  return status;
}

TEST(RetreatTest, AsksEachOnceTheMostAdvancedFirst) {
  Retreat retreat;
  const raft::CoreStatus status = Leader();
  for (uint64_t id = 5; id >= 2; --id) {
    EXPECT_EQ(retreat.Next(status, 1), NodeId(id));
  }
  EXPECT_FALSE(retreat.Next(status, 1));
}

TEST(RetreatTest, WaitsForTheAnswer) {
  Retreat retreat;
  raft::CoreStatus status = Leader();
  status.transferring = true;
  EXPECT_FALSE(retreat.Next(status, 1));
  status.transferring = false;
  EXPECT_TRUE(retreat.Next(status, 1));
}

TEST(RetreatTest, OnlyThoseWhoCanTakeOver) {
  Retreat retreat;
  raft::CoreStatus status = Leader();
  status.peers[0].learner = true;
  status.peers[1].behind = status.peers[2].behind = true;
  status.peers[3].match = Index();  // has nothing yet
  EXPECT_FALSE(retreat.Next(status, 1));
}

TEST(RetreatTest, BeginsAgainLaterAndLater) {
  Retreat retreat;
  const raft::CoreStatus status = Leader();
  uint64_t rounds = 0;
  uint64_t now = 0;
  for (uint64_t pause = Retreat::kFirstPauseTicks; rounds < 8; ++rounds) {
    for (int i = 0; i < 4; ++i) EXPECT_TRUE(retreat.Next(status, now));
    EXPECT_FALSE(retreat.Next(status, now));
    EXPECT_FALSE(retreat.Next(status, now + pause - 1));
    now += pause;
    pause = std::min(2 * pause, Retreat::kLongestPauseTicks);
  }
}

}  // namespace
}  // namespace kv739::server
