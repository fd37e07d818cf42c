#include "server/membership/peer_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::MatchesRegex;

// Servers h0 to h10: two groups of five, and a spare.
class PeerWatchTest : public ::testing::Test {
 protected:
  PeerWatchTest() {
    std::string file;
    for (int i = 0; i < 11; ++i) absl::StrAppend(&file, "h", i, ":1\n");
    map_ = kv::InitialClusterMap(*kv::ParseClusterFile(file, "test"));
  }
  kv::NodeInfo& Host(int i) {
    return *std::find_if(map_.nodes.begin(), map_.nodes.end(),
                         [&](const kv::NodeInfo& node) {
                           return node.address.host == absl::StrCat("h", i);
                         });
  }
  // What server `self` logs in so many seconds while these are down.
  std::vector<std::string> Lines(int self, const std::set<int>& down,
                                 int seconds) {
    std::set<raft::NodeId> away;
    for (const int i : down) away.insert(Host(i).id);
    std::vector<std::string> lines;
    for (; seconds > 0; --seconds) {
      now_ += absl::Seconds(1);
      for (const PeerWatch::Event& event : watch_.Look(
               map_, Host(self).id,
               [&](raft::NodeId id) { return !away.contains(id); }, now_)) {
        lines.push_back(absl::StrCat(
            "server ", map_.FindNode(event.peer)->address.ToString(), " ",
            event.text));
      }
    }
    return lines;
  }

  kv::ClusterMap map_;
  PeerWatch watch_;
  absl::Time now_;
};

TEST_F(PeerWatchTest, OneLineWhenLostAndOneWhenBack) {
  EXPECT_THAT(Lines(0, {}, 3), IsEmpty());
  EXPECT_THAT(Lines(0, {1}, 2), IsEmpty()) << "a reconnect";
  EXPECT_THAT(Lines(0, {}, 1), IsEmpty());
  EXPECT_THAT(Lines(0, {1}, 60),
              ElementsAre(MatchesRegex("server h1:1 is unreachable: .*lost")));
  EXPECT_THAT(Lines(0, {}, 60),
              ElementsAre(MatchesRegex("server h1:1 .* again after 1m")));
}

TEST_F(PeerWatchTest, ServersGetTimeToStart) {
  EXPECT_THAT(Lines(0, {10}, 10), IsEmpty());
  EXPECT_THAT(Lines(0, {10}, 10),
              ElementsAre(MatchesRegex("server h10:1 .* no connection .*")));
}

TEST_F(PeerWatchTest, OtherGroupsAndRemovedServersAreNotReported) {
  Host(7).state = kv::NodeState::kLeft;
  EXPECT_THAT(Lines(5, {0, 6, 7, 10}, 60),
              ElementsAre(MatchesRegex("server h6:1 .*")));
}

}  // namespace
}  // namespace kv739::server
