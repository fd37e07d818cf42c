// Decides which servers this one keeps a connection to, so that their number
// does not grow with the cluster. Its neighbors are
//   - the members of its groups, and of groups that these exchange slots with,
//   - the members of group 0, whose own neighbors are all servers,
//   - the servers with a free place, while one of its groups may need one,
//   - for kLingerMs, every server that it has a message for.
// In a small cluster, all servers are neighbors. So they are while a server has
// never run, because only those that have met a server can then tell that it
// has lost its disk. After a vouched start (server/join/vouching.h), they can
// tell without meeting it.
//
// The members of group 0 tell the others which servers they are connected to,
// and from which host (NodeMessage::Kind::kRoster). So IsThere() and Hosts()
// cover the whole cluster while a member of group 0 is reachable.
//
// Threads: any. Time: ticks of the host.
#ifndef KV739_SERVER_MEMBERSHIP_NEIGHBORS_H_
#define KV739_SERVER_MEMBERSHIP_NEIGHBORS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "raft/types.h"
#include "server/membership/map_holder.h"
#include "server/peer/transport.h"

namespace kv739::server {

class Neighbors {
 public:
  static constexpr uint64_t kLingerMs = 60'000;
  // Messages wait this long for a connection that is opened for them.
  static constexpr uint64_t kHoldMs = 1'000;
  static constexpr size_t kMaxHeldBytes = 2 * kMaxNodeMessageBytes;
  // Starts and most changes of members end sooner, and need no spare.
  static constexpr uint64_t kSparesAfterMs = 3'000;
  // Rosters change all the time while servers start, so they are sent only from
  // this time on, unless the feature level rises first.
  static constexpr uint64_t kNewClusterMs = 60'000;
  // Changes are sent at once. This repairs a roster after a lost message.
  static constexpr uint64_t kWholeRosterMs = 60'000;

  struct Options {
    raft::NodeId self;
    size_t full_mesh_servers = SIZE_MAX;  // largest size of a full mesh
    uint64_t tick_ms = 20;
    bool vouched = true;  // this server has the vouched incarnations
  };
  // By server; the host is numeric.
  using Roster = std::map<raft::NodeId, std::string>;

  // Both outlive it.
  Neighbors(const Options& options, const MapHolder* maps, Transport* transport)
      : options_(options), maps_(maps), transport_(transport) {}

  void OnNewMap();
  // To be called every few ticks. `now` never decreases.
  void Tick(uint64_t now);
  void OnConnected(raft::NodeId peer);
  // Ignores a malformed payload.
  void OnRoster(raft::NodeId from, absl::string_view payload);

  // Makes the server a neighbor.
  void Need(raft::NodeId peer);
  // The same, and sends the message once there is a connection.
  void Send(raft::NodeId to, NodeMessage message);

  // Whether it is a neighbor even without a message for it.
  bool IsPermanent(raft::NodeId node) const;
  // This server, a connected one, or another one that group 0 is connected to.
  bool IsThere(raft::NodeId node) const;
  // Of the other servers that are there.
  Roster Hosts() const;

 private:
  struct Demand {
    uint64_t first_ms = 0;
    uint64_t last_ms = 0;
    std::vector<NodeMessage> held;
  };

  // These need the mutex.
  void ReadMap();
  void Apply();
  Demand* NeedLocked(raft::NodeId peer);
  std::vector<NodeMessage> TakeHeld(Demand* demand);
  bool IsReported(raft::NodeId node) const;

  Roster OwnRoster() const;
  void SendRoster();

  const Options options_;
  const MapHolder* const maps_;
  Transport* const transport_;
  std::atomic<bool> all_{true};  // all servers are permanent neighbors
  mutable std::mutex mutex_;     // guards what follows
  uint64_t now_ms_ = 0;
  uint64_t complete_at_ms_ = 0;  // its groups last had all their members
  MapHolder::Map map_;           // that the next four are of
  bool reports_ = false;         // this server sends its roster
  bool changing_ = false;        // one of its groups is
  std::set<raft::NodeId> permanent_;
  std::set<raft::NodeId> partners_;
  std::optional<std::vector<raft::NodeId>> applied_;  // none: all
  // These are bounded by the servers of the map.
  absl::flat_hash_map<raft::NodeId, Demand> demands_;
  size_t held_bytes_ = 0;
  std::map<raft::NodeId, Roster> rosters_;  // by member of group 0
  Roster sent_;
  absl::flat_hash_map<raft::NodeId, uint64_t> whole_roster_at_ms_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_NEIGHBORS_H_
