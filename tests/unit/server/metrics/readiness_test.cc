#include "server/metrics/readiness.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <utility>

#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// A voter of group 0, which has all slots and a leader.
class ReadinessTest : public ::testing::Test {
 protected:
  ReadinessTest() {
    host_.replicas.resize(1);
    host_.replicas[0].core.soft.leader = server_.self;
    host_.replicas[0].core.configuration.voters = map_->groups[0].members;
    host_.replicas[0].slots = kv::kSlotCount;
  }
  std::vector<std::string> Reasons() { return WhyNotReady(server_, host_); }

  std::shared_ptr<kv::ClusterMap> map_ = std::make_shared<kv::ClusterMap>(
      kv::InitialClusterMap(*kv::ParseClusterFile("a:1\nb:1\nc:1\n", "test")));
  ServerState server_ = {map_->groups[0].members[0], map_, {}};
  HostStats host_;
};

TEST_F(ReadinessTest, DependsOnGroupsThatHaveSlots) {
  host_.replicas[0].fenced.push_back({/*move=*/7, /*nanos=*/60'000'000'000});
  host_.replicas.emplace_back().group = raft::GroupId(1);
  EXPECT_THAT(Reasons(), IsEmpty());
  host_.replicas[1].slots = 1;
  EXPECT_THAT(Reasons(), ElementsAre("group 1: no leader is known"));
  EXPECT_TRUE(LacksOnlyLeaders(Reasons()));
  // Without any leader, this server may be the one that is cut off.
  host_.replicas[0].core.soft.leader = {};
  host_.replicas[1].slots = 0;
  EXPECT_THAT(Reasons(), SizeIs(2));
}

TEST_F(ReadinessTest, NeedsAWayToTheLeader) {
  const raft::NodeId leader = map_->groups[0].members[1];
  host_.replicas[0].core.soft.leader = leader;
  host_.health.unreachable[leader] = "no connection";
  EXPECT_THAT(Reasons(),
              ElementsAre(HasSubstr("cannot connect to the leader")));
  server_.forwards_to = [](raft::NodeId) { return true; };
  EXPECT_THAT(Reasons(), IsEmpty());
}

TEST_F(ReadinessTest, AReplacementIsReadyWhenItVotes) {
  const auto waits = ElementsAre(HasSubstr("does not vote yet"));
  ReplicaStats voter = host_.replicas[0];
  std::erase(map_->groups[0].members, server_.self);
  host_.replicas.clear();
  EXPECT_THAT(Reasons(), waits);
  EXPECT_FALSE(LacksOnlyLeaders(Reasons()));
  host_.replicas = {voter};
  EXPECT_THAT(Reasons(), waits) << "the change of members has not ended";
  map_->groups[0].members = map_->groups[0].target;
  EXPECT_THAT(Reasons(), IsEmpty());
  host_.replicas[0].core.configuration = {};
  EXPECT_THAT(Reasons(), waits) << "it has discarded its replica";
  voter.receiving = SnapshotTransferStats();
  host_.replicas = {voter};
  EXPECT_THAT(Reasons(), ElementsAre("group 0: receiving a snapshot"));
}

TEST_F(ReadinessTest, SparesAndMembersOfANewGroupAreReady) {
  kv::GroupInfo& forming = map_->groups.emplace_back();
  forming.id = raft::GroupId(1);
  forming.target = {server_.self};
  EXPECT_THAT(Reasons(), IsEmpty());
  server_.self = raft::NodeId(1);
  host_.replicas.clear();
  EXPECT_THAT(Reasons(), IsEmpty());
}

TEST_F(ReadinessTest, AFullDiskCountsOnlyIfTheStoreHasFailed) {
  server_.condition.disk = {.full = "the disk is full"};
  EXPECT_THAT(Reasons(), IsEmpty());
  server_.condition.store = absl::ResourceExhaustedError("no space");
  EXPECT_THAT(Reasons(), SizeIs(2));
}

TEST_F(ReadinessTest, OneCallersLeakedConnectionsDoNotCount) {
  server_.condition.open_files = server_.condition.files_for_clients = 768;
  EXPECT_THAT(Reasons(), IsEmpty());
}

TEST_F(ReadinessTest, TheMonitorNoticesReplicasThatStopResponding) {
  absl::AnyInvocable<void(HostStats)> check;
  const ReadinessSources sources = {
      [this] { return server_; },
      [&check](auto done) { check = std::move(done); }};
  ReadinessMonitor monitor;
  const absl::Time start = absl::FromUnixSeconds(100);
  EXPECT_THAT(monitor.Poll(sources, start), SizeIs(1));
  std::exchange(check, nullptr)(host_);
  EXPECT_THAT(monitor.Poll(sources, start), IsEmpty());
  EXPECT_FALSE(check) << "the result is recent";
  EXPECT_THAT(monitor.Poll(sources, start + kReplicaTimeout), IsEmpty());
  EXPECT_THAT(monitor.Poll(sources, start + 2 * kReplicaTimeout),
              ElementsAre(HasSubstr("did not respond")));
}

}  // namespace
}  // namespace kv739::server
