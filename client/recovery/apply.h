// Carries out the plan of a recovery (docs/internals/recovery.md).
#ifndef KV739_CLIENT_RECOVERY_APPLY_H_
#define KV739_CLIENT_RECOVERY_APPLY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/recovery/environment.h"
#include "client/recovery/plan.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_file.h"
#include "raft/types.h"

namespace kv739::recovery {

// A transaction across groups that may have written in some of them only.
// Others, in the lost part of a Raft log, leave no trace and cannot be listed.
struct HalfDone {
  enum class Cause : uint8_t {
    kDecisionLost,  // `keys` are not written; other keys of it may have been
    kPrepareLost,   // it was decided, and its writes in `groups` may be missing
  };
  Cause cause = Cause::kDecisionLost;
  raft::GroupId home;
  std::vector<raft::GroupId> groups;  // whose part may be missing
  std::vector<std::string> keys;      // as far as they are known; may be empty
};

struct Report {
  // An earlier run had finished the plan; `half_done` and `reassigned_slots`
  // are then unknown.
  bool was_done = false;
  uint64_t generation = 0;  // the new one
  kv::Version version_floor = 0;
  // No group has their keys. They are closed until `restore --slots lost` or
  // `recover open`. Sorted.
  std::vector<kv::Slot> lost_slots;
  // They belong to another group than the map said, because of a move. Sorted.
  std::vector<kv::Slot> reassigned_slots;
  std::vector<HalfDone> half_done;
  // Recovered groups that will be below the group size until servers join.
  std::vector<raft::GroupId> short_groups;
};

struct ApplyOptions {
  kv::Version version_floor = 0;  // raises the floor that is always applied
  uint64_t step_timeout_ms = 120'000;
  uint32_t group_size = kv::kDefaultGroupSize;  // for Report::short_groups
};

// Returns when all groups serve again; further replicas follow automatically.
// After any error but the first two, the same plan continues where it stopped.
//   FAILED_PRECONDITION  a lost server responds, or the plan is of another
//                        cluster or outdated; nothing was changed
//   ABORTED              the survivors' logs are not those of the plan; nothing
//                        was changed
//   UNAVAILABLE          a step did not finish in time; the message says why
//   CANCELLED            Environment::stop_requested()
absl::StatusOr<Report> ApplyPlan(Environment* environment, const Plan& plan,
                                 const ApplyOptions& options = {});

// The slots that are closed because their keys were lost; sorted.
absl::StatusOr<std::vector<kv::Slot>> FindLostSlots(
    Environment* environment, const std::vector<std::string>& servers);
// Opens them empty, and returns them. FAILED_PRECONDITION during a recovery.
absl::StatusOr<std::vector<kv::Slot>> OpenLostSlots(
    Environment* environment, const std::vector<std::string>& servers);

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_APPLY_H_
