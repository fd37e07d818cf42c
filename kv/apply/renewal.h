// Turns a survivor's state into the first state of its recovered group
// (docs/internals/recovery.md). No log entry does this: the other replicas get
// the result as a snapshot.
#ifndef KV739_KV_APPLY_RENEWAL_H_
#define KV739_KV_APPLY_RENEWAL_H_

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

struct Renewal {
  raft::LogPosition start;  // becomes the applied position
  raft::NodeId voter;       // the only one
  // The map in which the recovery has begun. Group 0 stores it.
  std::shared_ptr<const ClusterMap> map;
};

// Raises the versions, forgets the sessions and ends the subscriptions, all in
// one batch that is durable on return. A group that the engine does not hold is
// created without slots. Only flushes if the state is at `start` already.
// Nobody applies entries meanwhile.
absl::Status RenewState(Engine* engine, raft::GroupId group,
                        const Renewal& renewal);

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_RENEWAL_H_
