// The plan of a recovery from a lost majority (docs/internals/recovery.md).
#ifndef KV739_CLIENT_RECOVERY_PLAN_H_
#define KV739_CLIENT_RECOVERY_PLAN_H_

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/recovery/environment.h"
#include "kv/base/types.h"
#include "kv/cluster/recovery_state.h"
#include "kv/request/named_subscription.h"
#include "raft/types.h"

namespace kv739::recovery {

struct Survivor {
  raft::NodeId id;
  std::string address;
  raft::LogPosition last;  // the end of its Raft log
  raft::Index commit;      // it does not know whether later entries counted
  std::string fault;       // why it cannot be chosen; empty: it can

  static auto Fields(auto& self) {
    return std::tie(self.id, self.address, self.last, self.commit, self.fault);
  }
};

// A group that has lost its majority. Acknowledged writes may be missing
// afterwards, whatever the action is.
struct GroupPlan {
  enum class Action : uint8_t {
    kPromote,  // `chosen` keeps its data and becomes the only voter
    // No replica is left. Its slots are lost, unless another group still has
    // their keys from a move.
    kRecreate,  // group 0: it starts again on `chosen`, with the newest map
    kRemove,    // other groups take its slots
    kLast = kRemove,
  };
  raft::GroupId id;
  Action action = Action::kPromote;
  std::vector<std::string> lost_members;
  std::vector<Survivor> survivors;  // the most advanced log first
  std::string chosen;               // HOST:PORT; empty for kRemove
  std::vector<kv::Slot> slots;      // by the newest map; sorted
  // These two are of the chosen survivor, and 0 without one.
  uint64_t keys = 0;
  // The date in its last version. It runs ahead by up to a day after a restore
  // or a recovery.
  uint64_t last_write_unix_ms = 0;
  // Names in Plan::backups whose newest restore point the chosen survivor has
  // not heard of, so they may have writes that it lacks.
  std::vector<std::string> newer_backups;

  // Without `slots`, which EncodePlan() stores as a bitmap.
  static auto Fields(auto& self) {
    return std::tie(self.id, self.action, self.lost_members, self.survivors,
                    self.chosen, self.keys, self.last_write_unix_ms,
                    self.newer_backups);
  }
};

struct Plan {
  uint64_t cluster_id = 0;
  uint64_t generation = 0;  // before the recovery
  uint64_t map_epoch = 0;   // of the newest map that any server has
  uint64_t made_unix_ms = 0;
  std::vector<std::string> lost;     // they must stay off
  std::vector<std::string> servers;  // all others; each has responded
  std::vector<GroupPlan> groups;     // by id
  // Groups that have lost members and keep their majority. They lose no data.
  std::vector<raft::GroupId> weakened;
  // As far as the surviving servers know them; by name.
  std::vector<kv::BackupInfo> backups;
  kv::RecoveryOrder order;  // `order.id` identifies the plan
  // MakePlan() returned the plan of an unfinished recovery. Not encoded.
  bool resumes = false;

  static auto Fields(auto& self) {
    return std::tie(self.cluster_id, self.generation, self.map_epoch,
                    self.made_unix_ms, self.lost, self.servers, self.groups,
                    self.weakened, self.backups, self.order);
  }
};

// Changes nothing and needs no leader. `servers` are asked for the cluster map;
// one that responds is enough. Every error has a sentence for the operator:
//   INVALID_ARGUMENT     `lost` has an address that is not the cluster's
//   FAILED_PRECONDITION  a lost server responds or is heard; no group has lost
//                        its majority; no survivor of a group is readable
//   UNAVAILABLE          a server that is not in `lost` does not respond
// and those of Environment::Ask(), such as PERMISSION_DENIED.
absl::StatusOr<Plan> MakePlan(Environment* environment,
                              const std::vector<std::string>& servers,
                              const std::vector<std::string>& lost);

// Binary, with a version byte and a checksum. INVALID_ARGUMENT for a plan that
// was changed or cut, or is of a newer format.
std::string EncodePlan(const Plan& plan);
absl::StatusOr<Plan> DecodePlan(absl::string_view bytes);

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_PLAN_H_
