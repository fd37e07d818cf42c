// The record of a server's health, and how routing and map fetches use it.
#include "client/engine/server_health.h"

#include <gtest/gtest.h>

#include <optional>
#include <set>

#include "client/engine/map_fetcher.h"
#include "client/engine/routing.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

using Health = ServerHealth::State;

TEST(ServerHealthTest, ASuspectedServerIsUpOnlyAfterItRespondsToAProbe) {
  ServerHealth health;
  EXPECT_EQ(health.state(), Health::kUp);
  health.Suspect(0);
  health.OnResponse();
  EXPECT_EQ(health.state(), Health::kSuspected);
  EXPECT_FALSE(health.TakeProbe(kProbeInterval - 1));
  EXPECT_TRUE(health.TakeProbe(kProbeInterval));
  EXPECT_FALSE(health.TakeProbe(2 * kProbeInterval - 1));
  EXPECT_EQ(health.state(), Health::kSuspected);
  health.OnResponse();
  EXPECT_EQ(health.state(), Health::kUp);
}

TEST(ServerHealthTest, ALostConnectionIsReopenedWithoutAPause) {
  ServerHealth health;
  health.OnConnected();
  health.OnFailure(LinkFailure::kLost, "reset", 0);
  health.Suspect(0);
  EXPECT_EQ(health.state(), Health::kDown);
  EXPECT_FALSE(health.connected());
  EXPECT_FALSE(health.IsPaused(0));
  health.OnConnected();
  EXPECT_EQ(health.state(), Health::kUp);
}

TEST(ServerHealthTest, ASkippedAttemptChangesNeitherThePauseNorItsReason) {
  ServerHealth health;
  health.OnFailure(LinkFailure::kUnreachable, "refused", 0);
  health.OnFailure(LinkFailure::kPaused, "", kReconnectPause - 1);
  EXPECT_TRUE(health.IsPaused(kReconnectPause / 2));
  EXPECT_FALSE(health.IsPaused(kReconnectPause));
  EXPECT_EQ(health.problem(), "refused");
}

TEST(ServerHealthTest, OnlyLateHellosDoubleTheBackoff) {
  ServerHealth health;
  health.OnFailure(LinkFailure::kUnreachable, "refused", 0);
  health.OnFailure(LinkFailure::kDropped, "reset", 0);
  EXPECT_EQ(health.backoff(), 1);
  Instant now = 0;
  for (const int backoff : {2, 4, 8, 8}) {
    now += 1'234'567;
    health.OnFailure(LinkFailure::kSilent, "no response", now);
    EXPECT_EQ(health.backoff(), backoff);
    EXPECT_TRUE(health.IsPaused(now + backoff * kReconnectPause / 2));
    EXPECT_FALSE(health.IsPaused(now + backoff * kReconnectPause));
  }
  health.OnConnected();
  EXPECT_EQ(health.backoff(), 1);
  EXPECT_FALSE(health.IsPaused(now));
}

TEST(ServerHealthTest, ARejectionIsKeptWhileTheServerAcceptsConnections) {
  ServerHealth health;
  health.OnFailure(LinkFailure::kRejected, "unknown token", 0);
  health.OnFailure(LinkFailure::kDropped, "reset", 0);
  EXPECT_TRUE(health.rejected());
  EXPECT_EQ(health.problem(), "unknown token");
  health.OnFailure(LinkFailure::kUnreachable, "refused", 0);
  EXPECT_FALSE(health.rejected());
  EXPECT_EQ(health.problem(), "refused");
}

TEST(ServerHealthTest, TheSilenceOfShortRequestsAddsUp) {
  ServerHealth health;
  health.OnConnected();
  health.OnRequest(0);
  EXPECT_FALSE(health.OnDeadline(kFirstTryTimeout / 2));
  health.OnRequest(kFirstTryTimeout / 2);
  EXPECT_TRUE(health.OnDeadline(kFirstTryTimeout));
  EXPECT_TRUE(health.hangs());
  health.OnResponse();
  EXPECT_FALSE(health.hangs());
  health.OnRequest(kNever);
  EXPECT_FALSE(health.OnDeadline(10 * kFirstTryTimeout));
}

TEST(ServerHealthTest, ASlowHandshakeCountsUntilItEnds) {
  ServerHealth health;
  health.OnHandshake();
  EXPECT_TRUE(health.InHandshake(/*or_spare=*/true));
  EXPECT_FALSE(health.InHandshake(/*or_spare=*/false));
  health.OnRequest(0);
  health.OnFailure(LinkFailure::kSlowHandshake, "no response", 0);
  EXPECT_TRUE(health.InHandshake(/*or_spare=*/false));
  EXPECT_FALSE(health.IsPaused(0));
  health.OnFailure(LinkFailure::kDropped, "no response", 0);
  EXPECT_FALSE(health.InHandshake(/*or_spare=*/true));
}

class HealthAndRoutingTest : public ::testing::Test {
 protected:
  void Refuse(std::initializer_list<NodeIndex> servers) {
    for (const NodeIndex server : servers) {
      router_.health(server).OnFailure(LinkFailure::kUnreachable, "refused", 0);
    }
  }
  // Returns the members that are tried when five attempts fail in a row.
  std::set<NodeIndex> Tried(Instant now) {
    const raft::GroupId group(0);
    std::set<NodeIndex> tried;
    for (int i = 0; i < 5; ++i) {
      router_.Failed(group, router_.Target(group).value(), now);
      tried.insert(router_.Target(group).value());
    }
    return tried;
  }
  // Returns the server at this position in the turn of map fetches.
  NodeIndex Source(size_t position) { return router_.sources().at(position); }
  // Lets the last three sources hang in their handshakes, and asks for a map.
  void Overload() {
    for (const NodeIndex server : {Source(2), Source(3), Source(4)}) {
      router_.health(server).OnRequest(0);
      router_.health(server).OnHandshake();
    }
    fetcher_.Want();
  }

  Router router_{MapOf(5), /*seed=*/0};
  MapFetcher fetcher_{&router_};
};

TEST_F(HealthAndRoutingTest, RequestsSkipPausedMembersUnlessAllArePaused) {
  Refuse({0, 1, 4});
  EXPECT_EQ(Tried(0), (std::set<NodeIndex>{2, 3}));
  EXPECT_EQ(Tried(kReconnectPause).size(), 5);
  Refuse({2, 3});
  EXPECT_EQ(Tried(0).size(), 5);
}

TEST_F(HealthAndRoutingTest, AMapFetchSkipsPausedServers) {
  Refuse({Source(0), Source(1)});
  fetcher_.Want();
  EXPECT_EQ(fetcher_.Start(0), Source(2));
  EXPECT_TRUE(router_.AskedInVain(Source(0)));
  EXPECT_TRUE(router_.AskedInVain(Source(1)));
}

TEST_F(HealthAndRoutingTest, UnfinishedHandshakesPostponeAMapFetch) {
  Overload();
  EXPECT_EQ(fetcher_.Start(0), std::nullopt);
  ASSERT_EQ(fetcher_.NextDue(), 3000 * kMillisecond);
  EXPECT_EQ(fetcher_.Start(fetcher_.NextDue() - 1), std::nullopt);
  EXPECT_EQ(fetcher_.Start(fetcher_.NextDue()), Source(0));
  EXPECT_EQ(fetcher_.NextDue(), kNever);
}

TEST_F(HealthAndRoutingTest,
       APostponedFetchGoesToTheServerThatReportsANewerMap) {
  Overload();
  EXPECT_EQ(fetcher_.Start(0), std::nullopt);
  fetcher_.WantEpoch(1, /*reporter=*/Source(1));
  EXPECT_EQ(fetcher_.Start(1), Source(1));
  EXPECT_EQ(fetcher_.End(/*got_map=*/false, /*awaited=*/true, 2), Source(1));
  EXPECT_TRUE(router_.AskedInVain(Source(1)));
  EXPECT_FALSE(router_.AskedInVain(Source(0)));
}

}  // namespace
}  // namespace kv739::client
