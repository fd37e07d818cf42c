// Whom a group can count on, from two looks at it: who lags under load moves,
// who does not follow stands still.
#include "client/admin/report/survivors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/admin/report/status_json.h"
#include "client/command/base/admin_names.h"
#include "tests/unit/client/command/fake_cluster.h"

namespace kv739::command {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Kind = FakeCluster::Kind;

class SurvivorsTest : public ::testing::Test {
 protected:
  explicit SurvivorsTest(int servers = 3)
      : cluster_(std::vector<Kind>(servers, Kind::kUp)),
        file_(*kv::ParseClusterFile(cluster_.ConfigText(), "f")),
        now_(ClusterClient(file_).Ask(absl::Seconds(10))) {}

  v1::ReplicaStatus* Replica(size_t server) {
    return now_.servers[server].response.mutable_replicas(0);
  }
  // What the leader, server 0, knows of another.
  v1::PeerStatus* Peer(size_t server) {
    return Replica(0)->mutable_peers(static_cast<int>(server) - 1);
  }
  void FirstLook() { first_ = BuildView(now_, file_); }
  ClusterView SecondLook() { return BuildView(now_, file_, &first_); }
  std::string At(size_t server) { return cluster_.address(server); }

  FakeCluster cluster_;
  const kv::ClusterFile file_;
  ClusterAnswers now_;
  ClusterView first_;
};

TEST_F(SurvivorsTest, OneLookIsEnoughWhenNobodyLags) {
  FirstLook();
  EXPECT_FALSE(first_.NeedsAnotherLook());
  EXPECT_EQ(first_.verdict, Verdict::kOk);
  EXPECT_EQ(first_.groups[0].can_lose, 1);
}

TEST_F(SurvivorsTest, WhoLagsUnderLoadAndMovesIsFine) {
  Peer(2)->set_match(50);
  Replica(1)->set_applied(40);
  FirstLook();
  EXPECT_TRUE(first_.NeedsAnotherLook());
  EXPECT_EQ(first_.verdict, Verdict::kOk) << "one look cannot tell";
  // Everything goes on, and both lag as much as before.
  for (size_t i = 0; i < 3; ++i) {
    Replica(i)->set_last_index(200);
    Replica(i)->set_commit(199);
    Replica(i)->set_applied(i == 1 ? 140 : 198);
  }
  Peer(1)->set_match(200);
  Peer(2)->set_match(150);
  const ClusterView second = SecondLook();
  EXPECT_FALSE(second.NeedsAnotherLook());
  EXPECT_THAT(second.problems, IsEmpty());
  EXPECT_EQ(second.groups[0].can_lose, 1);
}

TEST_F(SurvivorsTest, WhoHasWhatWasCommittedThenIsFine) {
  // Nothing new reached it in between, and nothing had to.
  FirstLook();
  Replica(0)->set_commit(150);
  Replica(0)->set_last_index(150);
  Peer(1)->set_match(150);
  EXPECT_FALSE(SecondLook().NeedsAnotherLook());
}

TEST_F(SurvivorsTest, WhoDoesNotFollowIsToldAndNotCounted) {
  Peer(2)->set_match(96);
  FirstLook();
  Replica(0)->set_commit(300);
  Peer(1)->set_match(300);
  const ClusterView second = SecondLook();
  EXPECT_EQ(second.verdict, Verdict::kDegraded);
  EXPECT_THAT(
      second.problems,
      ElementsAre(At(2) + " is stalled in group 0: its Raft log ends at "
                          "entry 96 of 300"));
  EXPECT_EQ(second.groups[0].can_lose, 0);
}

TEST_F(SurvivorsTest, WhoDoesNotApplyIsToldAndNotCounted) {
  // The leader itself: its followers have all, and nobody gets an answer.
  Replica(0)->set_applied(20);
  FirstLook();
  const ClusterView second = SecondLook();
  EXPECT_THAT(
      second.problems,
      ElementsAre(
          At(0) +
          " is stalled in group 0: it has applied only up to entry 20 of 99"));
  EXPECT_EQ(second.groups[0].can_lose, 0);
}

TEST_F(SurvivorsTest, ANewLeaderDoesNotKnowTheOthersYet) {
  Peer(1)->set_match(0);
  Peer(2)->set_match(0);
  FirstLook();
  EXPECT_TRUE(first_.NeedsAnotherLook());
  Replica(0)->set_term(8);
  EXPECT_FALSE(SecondLook().NeedsAnotherLook());
}

TEST_F(SurvivorsTest, ASnapshotThatPassesIsNothingOneThatLastsCounts) {
  Peer(2)->set_needs_snapshot(true);
  Peer(2)->set_match(3);
  FirstLook();
  EXPECT_EQ(first_.verdict, Verdict::kOk);
  const ClusterAnswers before = now_;

  Peer(2)->set_needs_snapshot(false);
  Peer(2)->set_match(100);
  EXPECT_EQ(SecondLook().verdict, Verdict::kOk);

  // It goes on for as long as one looks: two are left, and both are needed.
  now_ = before;
  Replica(2)->mutable_receiving()->set_peer(1);
  ClusterView second = SecondLook();
  EXPECT_EQ(second.groups[0].can_lose, 0);
  EXPECT_THAT(second.problems,
              ElementsAre("group 0 cannot tolerate a server failure: " + At(2) +
                          " is receiving a snapshot"));

  // Nobody sends one.
  now_ = before;
  second = SecondLook();
  EXPECT_THAT(second.problems,
              ElementsAre(At(2) + " is stalled in group 0: it needs a "
                                  "snapshot"));
}

TEST_F(SurvivorsTest, AMemberThatIsTooSlowIsNamed) {
  Peer(2)->set_behind(true);
  Peer(2)->set_too_slow(true);
  FirstLook();
  EXPECT_THAT(first_.problems,
              ElementsAre(At(2) + " is behind in group 0: its link or its disk "
                                  "is too slow for the writes"));
  EXPECT_EQ(StatusJson(first_)["groups"][0]["members"][2]["too_slow"], true);
}

TEST_F(SurvivorsTest, OverloadIsNamedBeforeItsEffectsAndCostsNoMargin) {
  FirstLook();
  EXPECT_FALSE(StatusJson(first_)["groups"][0].contains("overload"));
  Replica(0)->set_overload(v1::ReplicaStatus::DISK);
  FirstLook();
  const std::string problem =
      "group 0 is overloaded, so writes wait or fail: the disk of its leader " +
      At(0) + " is the limit (write less, add servers, or use a faster disk)";
  EXPECT_EQ(first_.verdict, Verdict::kDegraded);
  EXPECT_THAT(first_.problems, ElementsAre(problem));
  EXPECT_EQ(first_.groups[0].can_lose, 1);
  EXPECT_TRUE(first_.Settled());
  EXPECT_EQ(StatusJson(first_)["headline"], "Group 0 is overloaded");
  EXPECT_EQ(StatusJson(first_)["groups"][0]["overload"], "disk");
  Peer(2)->set_behind(true);
  FirstLook();
  EXPECT_THAT(first_.problems, ElementsAre(problem, ::testing::_));
}

class FiveSurvivorsTest : public SurvivorsTest {
 protected:
  FiveSurvivorsTest() : SurvivorsTest(5) {}
};

TEST_F(FiveSurvivorsTest, ASnapshotLeavesAGroupOfFiveWell) {
  Peer(2)->set_needs_snapshot(true);
  Replica(2)->mutable_receiving()->set_peer(1);
  FirstLook();
  const ClusterView second = SecondLook();
  EXPECT_EQ(second.verdict, Verdict::kOk);
  EXPECT_EQ(second.groups[0].can_lose, 1);
}

TEST_F(FiveSurvivorsTest, WhoStopsServesNotOrHasAProblemIsNotCounted) {
  now_.servers[1].response.set_stopping(true);
  FirstLook();
  EXPECT_EQ(first_.groups[0].can_lose, 1);
  Replica(2)->set_fault("hash differs");
  FirstLook();
  EXPECT_EQ(first_.groups[0].can_lose, 0);
  EXPECT_FALSE(first_.NeedsAnotherLook());
  now_.servers[1].response.set_stopping(false);
  now_.servers[0].response.add_problems("the disk is full");
  FirstLook();
  EXPECT_EQ(first_.groups[0].can_lose, 0) << "the leader is one of them";
}

}  // namespace
}  // namespace kv739::command
