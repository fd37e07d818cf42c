// Which slots have to move so that no group works much more than the others.
// Values and pure functions.
#ifndef KV739_KV_WORK_PLAN_H_
#define KV739_KV_WORK_PLAN_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/slot_plan.h"
#include "raft/types.h"

namespace kv739::kv {

// What a group has done lately. Work is in reads a second; a write is as much
// as three, since five servers have to do it.
struct GroupWork {
  raft::GroupId group;
  double work = 0;
  std::vector<std::pair<Slot, double>> busiest;  // of its slots
  // That the server of its leader uses; 1: one of them, all the time.
  double processors = 0;
  // It had these slots for long enough for the rest to be true of them.
  bool settled = false;
  double reads = 0;  // of `work`
};

struct WorkPlan {
  std::optional<SlotSet> set;  // the next to move
  // There is none, since this slot of the busiest group is most of its work.
  std::optional<Slot> alone;
};

// Slots of the busiest group, for the one that does least, when it does more
// than 1.3 times the mean and its leader is at work for half of the time. Busy
// slots go if that does not just make another group the busiest one. Where one
// slot is too much for that, it gets room: others go, as far as an eighth of
// what a group has of them. The one that gives stays above the mean, and the
// one that takes gets no more than a tenth above it: nothing goes in circles.
// Groups of `apart` and their slots are left out, here and in BusyWithFew().
WorkPlan PlanWork(const ClusterMap& map, const std::vector<GroupWork>& works,
                  const std::vector<raft::GroupId>& apart = {});

// A group whose leader is the limit, and whose followers could take work over
// if each had a group to lead. All of this holds:
// - groups_per_five is 1, and each server has a host of its own;
// - the leader has used `processors` for long, and on requests;
// - nine tenths of its work are reads: every server does every write anyway,
//   and would do them in smaller batches;
// - no slot is half of its work.
std::optional<raft::GroupId> NeedsMoreLeaders(
    const ClusterMap& map, const std::vector<GroupWork>& works,
    double processors);

// Groups that have fewer slots than others, and as much to do with them: they
// need no more. `before` when there is too little work to tell.
std::vector<raft::GroupId> BusyWithFew(
    const ClusterMap& map, const std::vector<GroupWork>& works,
    std::vector<raft::GroupId> before,
    const std::vector<raft::GroupId>& apart = {});

}  // namespace kv739::kv

#endif  // KV739_KV_WORK_PLAN_H_
