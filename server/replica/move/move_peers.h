// What the leader of a move's destination knows about the servers of both
// groups, from polling them with PaceRequest: whether clients keep one of them
// busy, which one leads the source, and which ones do not respond. All of it
// affects only the speed of the move. It is kept from one move to the next.
//
// Threads: one caller at a time. Time: ticks.
#ifndef KV739_SERVER_REPLICA_MOVE_PEERS_H_
#define KV739_SERVER_REPLICA_MOVE_PEERS_H_

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/replica/move/move_options.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class MovePeers {
 public:
  using Requests = std::vector<std::pair<raft::NodeId, PaceRequest>>;

  explicit MovePeers(const MoverOptions& options)
      : poll_ticks_(options.count_ticks), valid_ticks_(options.answer_ticks) {}

  // Adds the requests that are due. `request.group` is the source.
  void Poll(const kv::ClusterMap& map, const PaceRequest& request, uint64_t now,
            Requests* requests);
  void OnReport(raft::NodeId from, const PaceReport& report, uint64_t now);
  // It did not deliver a page, so it is no longer taken for the leader.
  void Failed(raft::NodeId node) {
    if (node == leader_) leader_ = raft::NodeId();
  }

  bool ClientsBusy(uint64_t now) const { return now < busy_until_; }
  bool SlowsWriters(uint64_t now) const { return now < slows_until_; }
  raft::NodeId leader() const { return leader_; }  // none: unknown
  // The members from number `first` on, with the unresponsive ones last.
  std::vector<raft::NodeId> Rank(std::vector<raft::NodeId> members,
                                 uint64_t first, uint64_t now) const;

 private:
  const uint64_t poll_ticks_;
  const uint64_t valid_ticks_;  // of a report
  PaceRequest sent_;            // the last one
  uint64_t poll_at_ = 0;
  uint64_t busy_until_ = 0;
  uint64_t slows_until_ = 0;
  raft::NodeId leader_;
  // Of members of the source: the time of the oldest unanswered request.
  std::map<raft::NodeId, uint64_t> unanswered_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_PEERS_H_
