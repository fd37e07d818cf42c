// Ranks servers as leaders by what Raft does not notice: their heartbeats work,
// but new connections fail, or their disk or their link is slow.
//
// Each server regularly connects to the voters of its groups as a client, and
// complains to those that it cannot connect to. A failed probe does not show
// which end is broken, so a server judges itself, by several witnesses, and
// reports the result. A leader hands over to a voter with a lesser ailment. All
// messages are repeated every second, and expire.
//
// Threads: any. Time: the seconds that Tick() counts.
#ifndef KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_
#define KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "raft/types.h"
#include "server/membership/link_watch.h"
#include "server/membership/map_holder.h"
#include "server/membership/node_pulse.h"
#include "server/peer/transport.h"

namespace kv739::server {

// From the best leader to the worst. The numbers are on the wire.
enum class Ailment : uint8_t {
  kNone,
  kRecent,  // it had to hand over in the last five minutes
  // From some voters, but a majority can connect to it; or its link is slow.
  kCutOff,
  kSlowDisk,
  kLowDisk,      // see NodeConditions
  kUnreachable,  // no majority can connect to it
  kLast = kUnreachable,
};

struct HealthStats {
  // In the last five minutes, because only a leader can measure it.
  bool slow_disk = false;
  bool slow_link = false;
  bool cut_off = false;  // from a voter that another server can connect to
  bool shunned = false;  // kUnreachable by several witnesses, unlike some voter
  // The peers that this server cannot connect to, and why.
  std::map<raft::NodeId, std::string> unreachable;
};

class ServerHealth : public std::enable_shared_from_this<ServerHealth> {
 public:
  static constexpr uint64_t kProbeSeconds = 4;
  static constexpr uint64_t kObstacleSeconds = 300;

  // The pointers stay valid while its functions are called.
  ServerHealth(raft::NodeId self, const MapHolder* maps, Transport* transport,
               const NodePulse* pulse)
      : self_(self), maps_(maps), transport_(transport), pulse_(pulse) {}

  void Tick();  // once a second
  // kUnreachable, kObstacle, kHealth or kLinkRate.
  void OnMessage(raft::NodeId from, const NodeMessage& message);
  // As raft::Core::TakeSlowDisk() has found.
  void NoteSlowDisk();
  void NoteObstacle();  // gives this server the ailment kRecent
  // Once a second each: a group that this server leads commits slowly, or is
  // `starved` of writes; and how much the leaders of one loop have committed.
  void NoteSlowCommits(const std::vector<raft::NodeId>& voters, bool starved);
  void NoteCommitted(uint64_t bytes);
  // Resets the congested connections to these voters, so that they miss their
  // leader at once, and not only when its queued messages have arrived.
  void DropBacklogs(const std::vector<raft::NodeId>& voters);

  // Of this server, as the leader of these voters. It is never kRecent.
  Ailment OwnAilment(const std::vector<raft::NodeId>& voters) const;
  // As LinkWatch::IsSlow() and is_full().
  bool HasSlowLink(const std::vector<raft::NodeId>& voters) const;
  bool LinkIsFull() const;
  // False if OwnAilment() is kNone for all voters.
  bool HasTrouble() const;
  Ailment AilmentOf(raft::NodeId peer) const;
  HealthStats Stats() const;

 private:
  struct Report {
    Ailment ailment = Ailment::kNone;   // the worst of the sender's groups
    std::vector<raft::NodeId> reached;  // by the sender's last probes
    uint64_t until = 0;                 // is not sent
    static auto Fields(auto& r) { return std::tie(r.ailment, r.reached); }
  };
  struct Target {
    uint64_t probe_at = 0;  // when the next one is due, or this one began
    bool probing = false;
    int failures = -1;  // in a row; -1 before the first outcome
    std::string why;
    // One failure may be a restart.
    bool unreachable() const { return failures >= 2; }
  };
  using Deadlines = std::map<raft::NodeId, uint64_t>;
  using Probe = std::pair<raft::NodeId, uint64_t>;  // and when it began

  void OnProbed(Probe probe, const absl::Status& outcome);
  // Compares its probes with the reports of others. It needs the mutex.
  void Compare(const std::set<raft::NodeId>& voters, Report& own);

  const raft::NodeId self_;
  const MapHolder* const maps_;
  Transport* const transport_;
  const NodePulse* const pulse_;
  mutable std::mutex mutex_;  // guards what follows
  uint64_t now_ = 0;
  std::map<raft::NodeId, Target> targets_;  // the voters that it hears from
  std::map<raft::NodeId, Report> reports_;
  Deadlines missed_;      // since when only others have connected to a voter
  Deadlines complaints_;  // of peers that cannot connect to this server
  Deadlines obstacles_;   // this server may be one of them
  uint64_t slow_disk_until_ = 0;
  LinkWatch link_;
  bool cut_off_ = false;  // these two as in HealthStats
  bool shunned_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_SERVER_HEALTH_H_
