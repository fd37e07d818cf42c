// What the programs of the other nodes know (kv::kFeatureLevel), as they said
// when their streams came up; and from that, when the cluster may use it.
//
// A node that is away counts as one that knows nothing new: it may come back
// with the program that it had. So may one that leaves and is needed still.
// Only a cluster that has not opened yet does not wait for such nodes.
//
// Threads: any.
#ifndef KV739_SERVER_PEER_LEVELS_H_
#define KV739_SERVER_PEER_LEVELS_H_

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"
#include "server/peer/transport.h"

namespace kv739::server {

inline constexpr char kNotOpened[] =
    "the cluster has not opened yet: group 0 needs a leader, and all running "
    "servers need this release";

class PeerLevels {
 public:
  // `transport` outlives it.
  PeerLevels(raft::NodeId self, const Transport* transport)
      : self_(self), transport_(transport) {}

  void Said(raft::NodeId peer, uint32_t level);
  // What the directory is to record, if anything; for the leader of group 0.
  std::optional<kv::DirectoryChange> Decide(const kv::ClusterMap& map) const;
  // The addresses of the servers that have announced a lower level.
  std::vector<std::string> Below(const kv::ClusterMap& map,
                                 uint32_t level) const;

 private:
  const raft::NodeId self_;
  const Transport* const transport_;
  mutable std::mutex mutex_;  // guards what follows
  // Bounded by the nodes of the map, as only those are let in.
  absl::flat_hash_map<raft::NodeId, uint32_t> levels_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_LEVELS_H_
