// Which slots have to move so that the groups hold equal numbers of them.
// Values and pure functions; servers act on it, clients show it.
#ifndef KV739_KV_SLOT_PLAN_H_
#define KV739_KV_SLOT_PLAN_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "raft/types.h"

namespace kv739::kv {

// What one move can take.
struct SlotSet {
  raft::GroupId from;
  raft::GroupId to;
  std::vector<Slot> slots;  // sorted, 1..kMaxSlotsOfMove
  bool operator==(const SlotSet&) const = default;
};

// All that has to move, as if the open moves had ended already. Groups that are
// to go give everything, and get nothing; neither do groups that are being
// formed. Sets of groups that are to go come first, then those of the pair of
// groups that has the most to move. Empty: slots are equal within 5 %, or there
// is no group that could get any.
//
// To be made anew after each move: sets that have moved are in the right place,
// so that the rest of the plan stays as large as it was without them.
//
// Groups of `few` have few slots for a reason (kv/cluster/work_plan.h). They
// keep them, and the others share the rest.
std::vector<SlotSet> PlanSlots(const ClusterMap& map,
                               const std::vector<raft::GroupId>& few = {});

// The next set for groups that hold equal numbers of slots and unequal amounts
// of data: large slots of the fullest group, for the emptiest one. `sizes` has
// the bytes of each slot, or nothing when they are not known. None when all are
// within 20 % of the mean, or `least` bytes; nor when the numbers of slots
// leave no room for it. What it moves brings both groups closer to the mean and
// neither beyond it, so it comes to an end, and does not take back what it did.
// Groups of `apart` and their slots are left out.
std::optional<SlotSet> PlanSizes(const ClusterMap& map,
                                 const std::vector<uint64_t>& sizes,
                                 uint64_t least,
                                 const std::vector<raft::GroupId>& apart = {});

}  // namespace kv739::kv

#endif  // KV739_KV_SLOT_PLAN_H_
