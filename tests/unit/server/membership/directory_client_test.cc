#include "server/membership/directory_client.h"

#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

class DirectoryWires : public Transport {
 public:
  void Send(raft::NodeId, std::vector<GroupMessage>) override {}
  void SendToNode(raft::NodeId node, NodeMessage) override {
    told.insert(node.value());
  }
  bool Connected(raft::NodeId) const override { return true; }
  void SetMapEpoch(uint64_t) override {}
  std::set<uint64_t> told;
};

// A node can be a member of group 0, and lead it, before the map says so: what
// it has to report is the change that puts this right.
TEST(DirectoryClient, ALeaderThatTheMapDoesNotHaveHearsItself) {
  kv::ClusterMap map = kv::InitialClusterMap(
      *kv::ParseClusterFile("a:1\nb:1\nc:1\nd:1\n", "test"));
  const raft::NodeId self = map.nodes[3].id;
  kv::GroupInfo& group = map.groups[0];
  std::erase(group.members, self);
  std::erase(group.target, self);
  ASSERT_EQ(group.members.size(), 3u);
  MapHolder maps(std::make_shared<const kv::ClusterMap>(map));
  DirectoryWires wires;
  size_t proposed = 0;
  DirectoryClient client(self, &maps, &wires, Clock::Real(),
                         [&](const std::vector<Operation>& operations) {
                           proposed += operations.size();
                         });
  client.Send(kv::MoveEnded{6, true});
  EXPECT_EQ(proposed, 1u);
  EXPECT_EQ(wires.told.size(), 3u);
  EXPECT_FALSE(wires.told.contains(self.value()));
}

}  // namespace
}  // namespace kv739::server
