// Decides when to log that a server is unreachable, and that it is back: once
// each, however often connecting is retried. A server watches those that share
// a group with it, and members of group 0 watch all, spares included. So the
// number of lines does not grow with the size of the cluster.
//
// Threads: one.
#ifndef KV739_SERVER_PEER_WATCH_H_
#define KV739_SERVER_PEER_WATCH_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::server {

class PeerWatch {
 public:
  // A connection that is reopened within this time is not worth a line.
  static constexpr absl::Duration kGrace = absl::Seconds(2);
  // The same before the first connection: servers do not start all at once.
  static constexpr absl::Duration kFirstGrace = absl::Seconds(10);

  struct Event {
    bool lost = false;  // otherwise it is back
    raft::NodeId peer;
    std::string text;  // follows the name of the peer
  };
  // To be called about once a second. `now` is monotonic.
  std::vector<Event> Look(const kv::ClusterMap& map, raft::NodeId self,
                          absl::FunctionRef<bool(raft::NodeId)> connected,
                          absl::Time now);

 private:
  struct Watched {
    bool was_connected = false;
    bool reported = false;
    std::optional<absl::Time> away_since;
  };
  // Bounded by the nodes of the map.
  absl::flat_hash_map<raft::NodeId, Watched> peers_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_WATCH_H_
