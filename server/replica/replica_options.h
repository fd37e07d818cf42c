// What replicas are made with: the settings that all of a node share, and what
// was found on disk of each.
#ifndef KV739_SERVER_REPLICA_REPLICA_OPTIONS_H_
#define KV739_SERVER_REPLICA_REPLICA_OPTIONS_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "kv/apply/state_machine.h"
#include "kv/base/types.h"
#include "kv/index/index_search.h"
#include "raft/options.h"
#include "raft/ready.h"
#include "raft/types.h"
#include "server/base/operation.h"
#include "server/membership/cluster_planner.h"
#include "server/membership/group_keeper.h"
#include "server/membership/leader_balance.h"
#include "server/replica/audit/audit.h"
#include "server/replica/move/move_options.h"
#include "server/replica/snapshot/snapshot_compaction.h"

namespace kv739::server {

struct FeedOptions {
  // A group keeps its events until either bound is reached.
  kv::Millis keep_ms = 600'000;
  uint64_t keep_bytes = 256 << 20;
  // The newest events, in the memory of a leader that has watchers.
  uint64_t memory_bytes = 8 << 20;
  // What a group keeps for a backup, if a quarter of the free disk is no less.
  uint64_t backup_bytes = uint64_t{8} << 30;

  kv::Millis trim_every_ms() const { return keep_ms / 10; }
  uint64_t trim_every_bytes() const {
    return std::min(keep_bytes, backup_bytes) / 4;
  }
  // A subscription outlasts its last request by at least `keep_ms`.
  kv::Millis renew_after_ms() const { return keep_ms / 3; }
  kv::Millis lifetime_ms() const {
    return keep_ms + renew_after_ms() + kv::kMaxFeedWaitMs;
  }
};

struct HostOptions {
  raft::NodeId self;
  raft::Options raft;  // `self` is filled in
  std::string zone;    // empty: keep the one in the cluster map
  int loops = 1;
  // In a larger cluster, servers connect only to their neighbors.
  size_t full_mesh_servers = kv::kMostServersOfFullMesh;
  // This server knows the incarnations of the cluster's first start.
  bool vouched = true;
  // Requests and messages that may wait in one loop's inbox; beyond it
  // requests are answered kOverloaded and messages dropped.
  uint64_t max_inbox_events = 65536;
  // Limits on what clients send.
  uint32_t max_key_bytes = kv::kMaxKeyBytes;
  uint32_t max_value_bytes = kv::kMaxValueBytes;
  // Keys of letters, digits and - _ . / only.
  bool portable_keys = false;
  // A new cluster serves no key until it has been restored.
  bool await_restore = false;
  KeeperOptions keeper;
  BalanceOptions balance;
  AuditOptions audit;
  MoverOptions mover;
  PlannerOptions planner;
  FeedOptions feed;
  // Writes of a group in flight from which on they wait for others
  // (WriteGathering); 0: never.
  uint32_t gather_from = 2;
  // Proposals of one group whose answers are due.
  uint32_t max_pending_proposals = 65536;
  // Any key may have to come from the disk, while heartbeats wait. So the
  // replicas of a turn share so many entries to apply, as many old values, and
  // as many reads; a quarter of that while reads go to files.
  uint32_t turn_keys = 512;
  // A batch ends once it has read more than this of values.
  size_t batch_read_bytes = 4 << 20;
  // Of the transactions that a group coordinates, and of those that it
  // prepares.
  uint64_t transaction_bytes = 64 << 20;
  uint64_t piece_bytes = 256 << 20;  // of the large transactions of a group
  uint32_t max_views = 64;           // of a group
  uint64_t view_bytes = 64 << 20;    // see ViewMemory
  bool key_index = false;  // of all keys, not only of sorted namespaces
  // Of one entry that fills or sweeps the key index; at least 1.
  size_t index_step_keys = kv::kKeysOfIndexEntry;
  kv::Millis expiry_sweep_ms = 600'000;  // the shortest pause between sweeps
  SnapshotOptions snapshot;
  // Called by a leader, with its loop owned. True if the Redis front end has
  // taken the operation, which it then answers.
  std::function<bool(Operation*)> take_redis_batch;
};

// Whether a log that ends at `a` has less than one that ends at `b` (Raft paper
// section 5.4.1).
inline bool EndsBefore(raft::LogPosition a, raft::LogPosition b) {
  return a.term != b.term ? a.term < b.term : a.index < b.index;
}

// One replica as it is found on disk, or a vacant one. Of a group that the map
// does not give to this node only the hard state counts: should it get a place
// in the group again, it goes on with the vote that it has given.
struct HostedReplica {
  raft::GroupId group;
  std::unique_ptr<kv::StateMachine> machine;
  raft::InitialState state;
  // How far its log went before that was set aside (LostLog); or nothing.
  raft::LogPosition lost_end;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_REPLICA_OPTIONS_H_
