// What `kv739 recover` asks of one server, and the responses
// (docs/internals/recovery.md). Every request may be repeated. UNAVAILABLE
// means: not yet, or not at this server.
#ifndef KV739_KV_REQUEST_RECOVERY_H_
#define KV739_KV_REQUEST_RECOVERY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/cluster/recovery_state.h"
#include "kv/request/named_subscription.h"
#include "raft/types.h"

namespace kv739::kv {

// ---- requests ----

// Responds with a SurveyReport.
struct SurveyServer {
  static auto Fields(auto& /*self*/) { return std::tie(); }
};

// Reads the whole state of the local replica. Responds with the number of its
// keys, or DATA_LOSS.
struct ReadReplica {
  raft::GroupId group;

  static auto Fields(auto& self) { return std::tie(self.group); }
};

// Durably: the server ignores the lost servers, moves no slots, and its
// replicas of the broken groups accept no more entries. Fails like CheckLost.
struct RaiseBarrier {
  RecoveryOrder order;
  std::string plan;  // kept for an operator who has lost the plan

  static auto Fields(auto& self) { return std::tie(self.order, self.plan); }
};

// Undoes RaiseBarrier, unless the recovery has begun.
struct LiftBarrier {
  uint64_t id = 0;

  static auto Fields(auto& self) { return std::tie(self.id); }
};

// The seed becomes its group's only voter.
struct PromoteSeed {
  uint64_t id = 0;
  raft::GroupId group;
  // For group 0, which begins the recovery in the same step.
  std::string newest_map = {};  // SurveyReport::encoded_map
  Version floor = 0;

  static auto Fields(auto& self) {
    return std::tie(self.id, self.group, self.newest_map, self.floor);
  }
};

// For a leader: raises the group's versions, and responds with GroupHoldings.
struct ListHoldings {
  uint64_t id = 0;
  raft::GroupId group;

  static auto Fields(auto& self) { return std::tie(self.id, self.group); }
};

// For a leader: the group serves exactly the slots that the map assigns to it.
struct AdoptOwners {
  uint64_t id = 0;
  raft::GroupId group;

  static auto Fields(auto& self) { return std::tie(self.id, self.group); }
};

// FAILED_PRECONDITION if the server hears from one of these.
struct CheckLost {
  std::vector<raft::NodeId> lost;

  static auto Fields(auto& self) { return std::tie(self.lost); }
};

// ChangeRecovery is for the leader of group 0.
using RecoveryRequest = std::variant<SurveyServer, ReadReplica, RaiseBarrier,
                                     LiftBarrier, PromoteSeed, ListHoldings,
                                     AdoptOwners, ChangeRecovery, CheckLost>;

// Of an encoded request or response.
inline constexpr size_t kMaxRecoveryMessageBytes = 16 << 20;

// Begins with a version byte. INVALID_ARGUMENT for anything else.
std::string EncodeRecoveryRequest(const RecoveryRequest& request);
absl::StatusOr<RecoveryRequest> DecodeRecoveryRequest(absl::string_view bytes);
// For the audit log. It contains no text of the caller.
std::string DescribeRecoveryRequest(absl::string_view bytes);

// ---- responses, encoded by kv/base/fields.h ----

struct SurveyedReplica {
  // Begins the fault of a replica in doubt (raft/doubt.cc), for which the
  // released format has no field. TakeSurvey() moves it to `in_doubt`.
  static constexpr char kInDoubt[] = "its server is changing its address. ";

  raft::GroupId group;
  raft::Term term;
  raft::LogPosition last;  // of its Raft log
  raft::Index commit;
  raft::LogPosition applied;
  bool leads = false;
  std::vector<raft::NodeId> voters;
  std::vector<raft::NodeId> outgoing;  // of a joint configuration
  Version last_version = 0;
  // No term or index in its open transactions is higher.
  raft::LogPosition highest_mentioned;
  std::string fault;  // empty: none
  std::vector<BackupInfo> backups;
  bool in_doubt = false;

  static auto Fields(auto& self) {
    return std::tie(self.group, self.term, self.last, self.commit, self.applied,
                    self.leads, self.voters, self.outgoing, self.last_version,
                    self.highest_mentioned, self.fault, self.backups);
  }
};

// What a recovery needs of a cluster map.
struct SurveyedMap {
  struct Server {
    raft::NodeId id;
    std::string address;
    bool left = false;

    static auto Fields(auto& self) {
      return std::tie(self.id, self.address, self.left);
    }
  };
  struct Group {
    raft::GroupId id;
    std::vector<raft::NodeId> members;
    std::vector<raft::NodeId> target;
    raft::Index settled;
    bool forming = false;
    bool draining = false;

    static auto Fields(auto& self) {
      return std::tie(self.id, self.members, self.target, self.settled,
                      self.forming, self.draining);
    }
  };
  uint64_t cluster_id = 0;
  uint64_t generation = 0;
  uint64_t epoch = 0;
  uint32_t feature_level = 0;
  std::vector<Server> servers;
  std::vector<Group> groups;
  std::vector<raft::GroupId> owners;  // kSlotCount
  std::vector<Slot> lost_slots;
  RecoveryState recovery;

  static auto Fields(auto& self) {
    return std::tie(self.cluster_id, self.generation, self.epoch,
                    self.feature_level, self.servers, self.groups, self.owners,
                    self.lost_slots, self.recovery);
  }
};

// The file `recovery` of a data directory.
struct RecoveryBarrier {
  RecoveryOrder order;
  std::string plan;
  bool begun = false;  // a seed on this server may have been promoted

  static auto Fields(auto& self) {
    return std::tie(self.order, self.plan, self.begun);
  }
};

struct SurveyReport {
  raft::NodeId self;
  uint64_t unix_ms = 0;
  SurveyedMap map;
  std::string encoded_map;
  std::optional<RecoveryBarrier> barrier;
  std::vector<SurveyedReplica> replicas;  // those that have a state

  static auto Fields(auto& self) {
    return std::tie(self.self, self.unix_ms, self.map, self.encoded_map,
                    self.barrier, self.replicas);
  }
};

struct GroupHoldings {
  // The group has the slot's keys, though perhaps behind a fence.
  struct Held {
    Slot slot = 0;
    uint64_t move = 0;  // the slot's last move that has ended in this group

    static auto Fields(auto& self) { return std::tie(self.slot, self.move); }
  };
  // An attempt of a transaction across groups.
  struct Attempt {
    raft::GroupId home;
    raft::Term term;
    uint64_t counter = 0;

    bool operator==(const Attempt&) const = default;
    static auto Fields(auto& self) {
      return std::tie(self.home, self.term, self.counter);
    }
  };
  struct Intent {
    Attempt attempt;
    raft::Index index;
    // Those that it writes. A very large response leaves out the later ones.
    std::vector<std::string> keys;
    std::vector<Slot> slots;  // of all its keys

    static auto Fields(auto& self) {
      return std::tie(self.attempt, self.index, self.keys, self.slots);
    }
  };
  struct Writer {
    raft::GroupId group;
    raft::Index prepared;

    static auto Fields(auto& self) {
      return std::tie(self.group, self.prepared);
    }
  };
  struct Decided {
    Attempt attempt;
    raft::Index index;
    std::vector<Writer> writers;

    static auto Fields(auto& self) {
      return std::tie(self.attempt, self.index, self.writers);
    }
  };
  bool has_table = false;  // false: it has the slots that it began with
  std::vector<Held> slots;
  std::vector<Intent> intents;  // that write
  std::vector<Decided> decisions;

  static auto Fields(auto& self) {
    return std::tie(self.has_table, self.slots, self.intents, self.decisions);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_RECOVERY_H_
