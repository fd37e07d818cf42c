#include "server/membership/server_health.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

// The voters of one group. Messages arrive at once, and so do probes' results.
class Voters {
 public:
  explicit Voters(int count) {
    std::string file;
    for (int n = 0; n < count; ++n) absl::StrAppend(&file, "h", n, ":1\n");
    maps_ = std::make_unique<MapHolder>(std::make_shared<kv::ClusterMap>(
        kv::InitialClusterMap(*kv::ParseClusterFile(file, "test"))));
    ids_ = maps_->Get()->groups[0].members;
    for (const raft::NodeId id : ids_) servers_.emplace_back(this, id);
    Pass(5);
  }

  void Refuse(int from, int to) { refused_.emplace(ids_[from], ids_[to]); }
  void Kill(int n) { dead_ = ids_[n]; }
  void Heal() { refused_.clear(); }
  void Pass(int seconds) {
    for (; seconds > 0; --seconds) {
      for (Server& server : servers_) server.health->Tick();
    }
  }
  ServerHealth& operator[](int n) { return *servers_[n].health; }
  Ailment Own(int n) { return (*this)[n].OwnAilment(ids_); }
  Ailment Seen(int by, int n) { return (*this)[by].AilmentOf(ids_[n]); }

 private:
  struct Server : Transport {
    Server(Voters* voters, raft::NodeId id) : all(*voters), self(id) {}
    void Send(raft::NodeId, std::vector<GroupMessage>) override {}
    void SetMapEpoch(uint64_t) override {}
    bool Connected(raft::NodeId peer) const override {
      return self != all.dead_ && peer != all.dead_;
    }
    void SendToNode(raft::NodeId to, NodeMessage message) override {
      for (Server& server : all.servers_) {
        if (server.self == to) server.health->OnMessage(self, message);
      }
    }
    void Probe(raft::NodeId peer, ProbeDone done) override {
      done(all.refused_.contains({self, peer}) ? absl::UnavailableError("no")
                                               : absl::OkStatus());
    }

    Voters& all;
    const raft::NodeId self;
    NodePulse pulse{{.self = self}, all.maps_.get(), this};
    std::shared_ptr<ServerHealth> health =
        std::make_shared<ServerHealth>(self, all.maps_.get(), this, &pulse);
  };

  std::unique_ptr<MapHolder> maps_;
  std::vector<raft::NodeId> ids_;
  std::deque<Server> servers_;
  std::set<std::pair<raft::NodeId, raft::NodeId>> refused_;
  raft::NodeId dead_;
};

TEST(AilmentTest, OneWitnessBlamesOnlyItself) {
  Voters voters(3);
  voters.Refuse(2, 0);
  voters.Pass(20);
  EXPECT_EQ(voters.Own(0), Ailment::kNone);
  EXPECT_EQ(voters.Own(2), Ailment::kCutOff);
  EXPECT_TRUE(voters[2].Stats().cut_off);
}

TEST(AilmentTest, AnUnreachableFollowerIsKnownAndNotReadyUntilItRecovers) {
  Voters voters(3);
  for (const int other : {0, 1}) voters.Refuse(other, 2);
  voters.Pass(20);
  EXPECT_EQ(voters.Own(0), Ailment::kNone);
  EXPECT_EQ(voters.Seen(0, 2), Ailment::kUnreachable);
  EXPECT_TRUE(voters[2].Stats().shunned);
  voters.Heal();
  voters.Pass(8);
  EXPECT_EQ(voters.Seen(0, 2), Ailment::kNone);
  EXPECT_FALSE(voters[2].Stats().shunned);
}

TEST(AilmentTest, IfAllAreUnreachableNoneIsBetterOrShunned) {
  Voters voters(3);
  for (int n = 0; n < 9; ++n) voters.Refuse(n / 3, n % 3);
  voters.Pass(20);
  EXPECT_EQ(voters.Seen(0, 1), voters.Own(0));
  EXPECT_FALSE(voters[0].Stats().shunned);
}

TEST(AilmentTest, ADeadVoterIsNoWitnessForEitherSide) {
  Voters voters(3);
  voters.Kill(2);
  voters.Pass(20);
  EXPECT_EQ(voters.Own(0), Ailment::kNone);
  voters.Refuse(1, 0);
  voters.Pass(20);
  EXPECT_LT(voters.Seen(0, 1), voters.Own(0));
  EXPECT_FALSE(voters[0].Stats().shunned);
}

TEST(AilmentTest, TwoWitnessesOfFiveMoveTheLeadToAThird) {
  Voters voters(5);
  for (const int other : {1, 2}) voters.Refuse(other, 0);
  voters.Pass(20);
  EXPECT_EQ(voters.Seen(0, 1), voters.Own(0));
  EXPECT_LT(voters.Seen(0, 3), voters.Own(0));
}

TEST(AilmentTest, AFormerObstacleIsBetterThanAPresentOne) {
  Voters voters(3);
  voters[1].NoteObstacle();
  voters[0].NoteSlowDisk();
  voters.Pass(2);
  EXPECT_LT(voters.Seen(0, 2), voters.Seen(0, 1));
  EXPECT_LT(voters.Seen(0, 1), voters.Own(0));
}

}  // namespace
}  // namespace kv739::server
