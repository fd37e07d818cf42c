// Brings the newest cluster map to nodes that are behind.
//
// Every batch between nodes says which epoch its sender has. A node that sees
// an older one than its own sends its map; it does so at once when it learns of
// a map from the directory itself, and again every kRepeatTicks while the peer
// has not said that it has it. Nothing is acknowledged otherwise.
//
// In a large cluster, only the members of groups that have changed get a map at
// once. The others take turns, so they skip maps while there are many changes.
//
// Threads: any.
#ifndef KV739_SERVER_MAP_SPREADER_H_
#define KV739_SERVER_MAP_SPREADER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

#include "raft/types.h"
#include "server/membership/map_holder.h"
#include "server/peer/transport.h"

namespace kv739::server {

class MapSpreader {
 public:
  static constexpr uint32_t kRepeatTicks = 50;
  static constexpr size_t kTurnsPerTick = 2;
  // The pause between two maps to a peer is one tick per this many servers.
  static constexpr size_t kServersPerPauseTick = 10;

  // Both pointers must outlive it. A large cluster has more servers than
  // `small_servers`.
  MapSpreader(raft::NodeId self, MapHolder* maps, Transport* transport,
              size_t small_servers)
      : self_(self),
        maps_(maps),
        transport_(transport),
        small_servers_(small_servers),
        spread_(maps->Get()),
        last_turn_(self) {}

  // The peer said so.
  void OnPeerEpoch(raft::NodeId peer, uint64_t epoch);
  // The directory on this node has made a new map.
  void Spread();
  void Tick();

 private:
  struct Peer {
    uint64_t epoch = 0;
    uint64_t next_turn = 0;  // the earliest tick
  };

  bool IsLarge(const kv::ClusterMap& map) const {
    return map.nodes.size() > small_servers_;
  }
  // Takes the next turns of peers that are behind. Needs the mutex.
  std::vector<raft::NodeId> TakeTurns(uint64_t epoch);
  void Send(const kv::ClusterMap& map, const std::vector<raft::NodeId>& peers);

  const raft::NodeId self_;
  MapHolder* const maps_;
  Transport* const transport_;
  const size_t small_servers_;
  std::mutex mutex_;  // guards what follows
  std::map<raft::NodeId, Peer> peers_;
  MapHolder::Map spread_;  // at the last Spread()
  raft::NodeId last_turn_;
  uint64_t ticks_ = 0;
  // No turn for this epoch is due before that tick.
  uint64_t idle_epoch_ = 0;
  uint64_t idle_until_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MAP_SPREADER_H_
