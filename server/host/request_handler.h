// What the gRPC side needs of whatever answers requests: the replica host in
// kv739d, a fake in tests.
#ifndef KV739_SERVER_REQUEST_HANDLER_H_
#define KV739_SERVER_REQUEST_HANDLER_H_

#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"
#include "server/base/operation.h"
#include "server/peer/transport.h"
#include "server/replica/stats.h"

namespace kv739::server {

// Any thread, all of these; none waits.
class RequestHandler : public PeerHandler {
 public:
  // Each operation is answered once through its sink, now or later.
  virtual void Submit(std::vector<Operation> operations) = 0;
  virtual void Tick() = 0;
  // Calls back with a consistent copy, on some thread.
  virtual void CollectStats(absl::AnyInvocable<void(HostStats)> done) = 0;
  // Hands over the leadership of one group; target none: the member that has
  // caught up most. `done` gets the new leader, FAILED_PRECONDITION when not
  // leader, NOT_FOUND for no voter, ABORTED when it did not happen.
  virtual void TransferLeadership(
      raft::GroupId group, raft::NodeId target,
      absl::AnyInvocable<void(absl::StatusOr<raft::NodeId>)> done) = 0;
  virtual std::shared_ptr<const kv::ClusterMap> map() const = 0;
  // True when every group here knows a leader.
  virtual bool AllGroupsHaveLeader() = 0;
  // None if the group has no replica here, or that knows no leader.
  virtual raft::NodeId LeaderOf(raft::GroupId /*group*/) { return {}; }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_HANDLER_H_
