// Finds the servers that should not lead: those that others cannot connect to,
// and those with a slow disk. Their heartbeats work, so Raft would keep them.
//
// Requests need new connections, unlike heartbeats. So each server regularly
// connects to the leaders of its groups as a client, and tells a leader when
// that fails. A server that is the obstacle for a group hands it over, and asks
// its peers not to make it a leader for five minutes. Both messages are
// repeated every second, and expire, so nobody has to be told of their end.
//
// Threads: any. Time: the seconds that Tick() counts.
#ifndef KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_
#define KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "raft/types.h"
#include "server/membership/map_holder.h"
#include "server/peer/transport.h"

namespace kv739::server {

struct HealthStats {
  // In the last five minutes, because only a leader can measure it.
  bool slow_disk = false;
  // The peers that this server cannot connect to, and why.
  std::map<raft::NodeId, std::string> unreachable;
};

class ServerHealth : public std::enable_shared_from_this<ServerHealth> {
 public:
  static constexpr uint64_t kProbeSeconds = 4;
  static constexpr uint64_t kObstacleSeconds = 300;

  // Both pointers stay valid while its functions are called.
  ServerHealth(raft::NodeId self, const MapHolder* maps, Transport* transport)
      : self_(self), maps_(maps), transport_(transport) {}

  // Once a second, with the leaders of this server's groups, sorted.
  void Tick(const std::vector<raft::NodeId>& leaders);
  // kUnreachable or kObstacle.
  void OnMessage(raft::NodeId from, NodeMessage::Kind kind);
  // As raft::Core::TakeSlowDisk() has found.
  void NoteSlowDisk();
  // Tells the peers to leave this server out when they choose leaders.
  void NoteObstacle();

  // False if IsObstacle() is false for all voters.
  bool HasTrouble() const;
  // Whether this server, which leads these voters, should hand over. If so, it
  // calls NoteObstacle().
  bool IsObstacle(const std::vector<raft::NodeId>& voters);
  bool WasObstacle(raft::NodeId peer) const;
  HealthStats Stats() const;

 private:
  struct Target {
    uint64_t probe_at = 0;  // UINT64_MAX while a probe is in flight
    int failures = 0;       // in a row
    std::string why;
    // One failure may be a restart.
    bool unreachable() const { return failures >= 2; }
  };
  using Deadlines = std::map<raft::NodeId, uint64_t>;

  void OnProbed(raft::NodeId peer, const absl::Status& outcome);
  void TellObstacle();

  const raft::NodeId self_;
  const MapHolder* const maps_;
  Transport* const transport_;
  mutable std::mutex mutex_;  // guards what follows
  uint64_t now_ = 0;
  std::map<raft::NodeId, Target> targets_;
  Deadlines complaints_;  // of peers that cannot connect to this server
  Deadlines obstacles_;   // this server may be one of them
  uint64_t slow_disk_until_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_
