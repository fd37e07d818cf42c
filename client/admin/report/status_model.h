// From what the servers said to what is true of the cluster: groups, their
// leaders, who lags, what is wrong. Pure; see also status_json.h.
#ifndef KV739_CLIENT_ADMIN_REPORT_STATUS_MODEL_H_
#define KV739_CLIENT_ADMIN_REPORT_STATUS_MODEL_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "client/admin/report/backup_view.h"
#include "client/admin/report/move_view.h"
#include "client/admin/report/namespace_view.h"

namespace kv739::admin {

inline constexpr char kOutOfReach[] = " cannot be reached from this host";

enum class Verdict { kOk, kDegraded, kUnreachable };

struct SizeView {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of keys and values
  bool exact = true;
};

struct ServerView {
  std::string address;
  uint64_t id = 0;  // 0: not known
  bool reachable = false;
  bool heard = false;  // unreachable from here, but other servers hear it
  std::string reason;  // why it is not reachable
  bool rejects_client = false;  // that is the reason
  bool stranger = false;  // the same: another cluster answers at its address
  bool spare = false;     // in the map and in no group
  // What the map says: "active", "leaving", "left"; "" when it is not in it.
  std::string membership;
  std::string version;
  int64_t pid = 0;
  double uptime_seconds = 0;
  uint64_t map_epoch = 0;
  uint32_t feature_level = 0;  // that it knows
  bool healthy = false;
  bool stopping = false;
  std::vector<std::string> problems;  // in its own words
  std::vector<std::string> notices;   // the same, though nothing is wrong
  std::string metrics_url;
  std::string console_url;
  std::string zone;                        // empty: none
  std::optional<SizeView> size;            // of all its replicas
  std::optional<v1::Resources> resources;  // none: not reported
};

// A snapshot under way.
struct TransferView {
  std::string peer;
  uint64_t bytes = 0;
  uint64_t keys = 0;
  int percent = 0;  // an estimate, below 100
  double seconds = 0;
};

struct MemberView {
  // A server with a new disk is another node at the same address, and for a
  // while both are members.
  uint64_t node = 0;
  std::string server;
  // Of the group as the map has it: "voter"; "joining", on its way to be one;
  // "leaving", still one.
  std::string place;
  bool reachable = false;
  bool running = false;  // it is reachable, or other servers hear from it
  std::string reason;
  bool sound = false;  // its server has no problem and is not stopping
  // "leader", "follower", "candidate"; "missing" when the server answers and
  // has no such replica; "unreachable".
  std::string state;
  uint64_t term = 0;
  uint64_t commit = 0;
  uint64_t applied = 0;
  uint64_t last_index = 0;
  // Entries of the leader's log that this member has not acknowledged to it;
  // none without a leader, or if it is down and the leader never heard it.
  std::optional<uint64_t> lag;
  uint64_t match = 0;  // the last one that it has acknowledged
  // What the leader says of it.
  bool heard = false;  // lately
  bool learner = false;
  bool needs_snapshot = false;
  bool lags = false;       // the group cannot count on it
  bool too_slow = false;   // it has failed to catch up with the writers
  uint64_t silent_ms = 0;  // since the leader heard from it; 0 when it does
  std::optional<TransferView> receiving;
  std::string fault;  // why this replica does not serve
  // Not empty: why it lags, or seems to stand still.
  std::string behind;
};

struct GroupView {
  uint64_t id = 0;
  std::string leader;         // address; empty when no server says it leads
  bool out_of_reach = false;  // from here, but it seems to have a leader
  std::string LeaderText() const {
    return !leader.empty() ? leader : out_of_reach ? "unknown" : "none";
  }
  uint64_t term = 0;
  uint64_t commit = 0;
  uint64_t applied = 0;
  uint64_t log_entries = 0;  // of the leader, kept after compaction
  uint64_t log_bytes = 0;
  uint32_t slots = 0;
  std::optional<SizeView> size;  // of one replica
  // "serving"; "forming", until it has all of its voters; "draining", when it
  // gives its slots away to be closed then.
  std::string state;
  // Servers that may still fail before the group stops; 0 without a leader.
  // Only members that could go on without them count: they answer, follow the
  // leader, serve, and have nothing wrong with their server.
  int can_lose = 0;
  // As its leader has them: who decides, and in a joint configuration also who
  // did before.
  std::vector<uint64_t> voters;
  std::vector<uint64_t> outgoing;
  std::vector<MemberView> members;    // in the map's order, joining ones too
  bool changing = false;              // its members are being changed
  bool automatic = false;             // because a server was away or too slow
  bool joint = false;                 // between the old and the new voters
  std::vector<std::string> target;    // servers
  std::vector<TransferView> sending;  // by its leader
  std::string membership;  // the step of the change, as its leader reports it
  // The leader's resource that limits an overloaded group: "cpu", "disk" or
  // "link". Empty if the group is not overloaded.
  std::string overload;
};

// Slots that no group serves.
struct Outage {
  uint32_t slots = 0;
  uint64_t group = 0;  // their owner in the map
  uint64_t move = 0;   // that holds them; 0: none
  std::string reason;
  std::string advice;
};

// A group's oldest open transaction, if its keys have waited for seconds.
struct StuckTransaction {
  uint64_t group = 0;  // of the keys
  uint64_t home = 0;   // the group that decides the outcome
  double seconds = 0;
  uint64_t keys = 0;
  std::string key;      // one of them; empty unless the caller may read all
  uint64_t others = 0;  // further open transactions in the group
  std::string reason;
  std::string advice;
};

// A group that would lose its majority with one zone.
struct ZoneRisk {
  uint64_t group = 0;
  std::string zone;
};

// How the cluster is spread over failure domains.
struct ZonesView {
  std::vector<std::string> names;  // sorted; empty if no server has a zone
  std::string leader_zone;
  bool survives = false;  // the loss of any one zone
  std::vector<ZoneRisk> at_risk;
  std::string summary;  // a sentence; empty if no server has a zone
};

struct ClusterView {
  uint64_t cluster_id = 0;
  uint64_t epoch = 0;
  uint32_t feature_level = 0;
  uint32_t group_size = kv::kDefaultGroupSize;
  uint32_t keep_spares = 0;
  uint64_t generation = 0;
  std::vector<ServerView> servers;
  std::vector<GroupView> groups;
  std::vector<MoveView> moves;  // that are open
  std::vector<Outage> outages;  // no slot is in two of them
  std::vector<StuckTransaction> stuck_transactions;
  std::vector<BackupView> backups;
  std::vector<NamespaceView> namespaces;
  std::optional<v1::ClosedKeys> closed;  // none: all keys are open
  // "on", "paused" or "held"; and what is done about groups and slots, or what
  // that waits for, as the leader of group 0 says.
  std::string balancing;
  std::string balancing_note;
  std::vector<std::string> problems;  // sentences; empty when all is well
  std::vector<std::string> changes;   // sentences; of groups and servers
  std::vector<std::string> notices;   // of servers, each once
  std::optional<SizeView> size;       // of all groups, counting one replica
  ZonesView zones;
  Verdict verdict = Verdict::kUnreachable;

  const GroupView* FindGroup(uint64_t id) const;
  // Every group of a known map has a leader.
  bool AllGroupsLed() const;
  uint32_t UnservedSlots() const;
  // All groups have a leader, all slots are served, and every server that
  // answers has heard of its leaders. Keys may be closed: a restore needs no
  // more than this.
  bool Settled() const;
  // A member may stand still: only another look can tell it from one that lags
  // under load.
  bool NeedsAnotherLook() const;
};

// "off", "converting", "encrypted", or "unknown" without a response.
std::string EncryptionStateName(const ServerAnswer& server);

// "active", "leaving" or "left".
std::string NodeStateName(v1::NodeState state);

// `file` gives the ports of servers that no map names. With `earlier`, a view
// of some time before, members that stand still are problems and do not count
// as survivors.
ClusterView BuildView(const ClusterAnswers& answers,
                      const kv::ClusterFile& file,
                      const ClusterView* earlier = nullptr);
// Asks the servers first.
inline ClusterView FetchView(ClusterClient* client,
                             absl::Duration each = kPerServer,
                             const ClusterView* earlier = nullptr) {
  return BuildView(client->Ask(each), client->file(), earlier);
}

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_STATUS_MODEL_H_
