// What the slot tables of this server's replicas show ahead of the cluster map:
// which moves are fenced, and which are cut over. Routing and health reports
// use it, so neither depends on group 0.
//
// Loops publish the tables at each tick, so they may be one tick old.
//
// Threads: any.
#ifndef KV739_SERVER_HOST_LOCAL_SLOTS_H_
#define KV739_SERVER_HOST_LOCAL_SLOTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>

#include "absl/container/flat_hash_map.h"
#include "kv/cluster/cluster_map.h"
#include "kv/slots/slots.h"
#include "raft/types.h"
#include "server/replica/stats.h"

namespace kv739::server {

class LocalSlots {
 public:
  // `table` is null if the replica has none.
  void Publish(raft::GroupId group, std::shared_ptr<const kv::SlotTable> table,
               uint64_t now_nanos);
  // This server no longer has a replica of the group.
  void Remove(raft::GroupId group);

  // The group that this server passes a request for the slot to.
  raft::GroupId Route(const kv::ClusterMap& map, kv::Slot slot) const;

  // Fills in `fenced` and `taken_moves` for the replica of `stats->group`.
  void AddStats(const kv::ClusterMap& map, uint64_t now_nanos,
                ReplicaStats* stats) const;

 private:
  struct Published {
    std::shared_ptr<const kv::SlotTable> table;  // may be null
    std::map<uint64_t, uint64_t> fenced_at;      // nanoseconds, by move
  };

  mutable std::mutex mutex_;  // guards groups_
  absl::flat_hash_map<raft::GroupId, Published> groups_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_LOCAL_SLOTS_H_
