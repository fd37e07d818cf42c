#include "server/replica/move/move_aborts.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

bool SourceAborts(const kv::ClusterMap& map, const kv::SlotMove& move,
                  const AbsentPartners& absent) {
  if (KV739_PLANTED(H7_only_the_destination_aborts)) return false;
  if (absl::c_linear_search(absent.lost, move.id)) return true;
  if (absl::c_linear_search(absent.now, move.id)) {
    const kv::GroupInfo* to = map.FindGroup(move.to);
    return move.cancelled ||
           (to != nullptr && to->state == kv::GroupState::kDraining);
  }
  return move.cancelled;
}

}  // namespace

AbsentPartners FindAbsentPartners(
    const kv::ClusterMap& map, raft::GroupId group,
    absl::FunctionRef<bool(raft::NodeId)> is_there, const WaitTimes& waits,
    uint64_t lost_ticks) {
  AbsentPartners absent;
  for (const kv::SlotMove& move : map.moves) {
    if (move.from != group && move.to != group) continue;
    const kv::GroupInfo* other =
        map.FindGroup(move.from == group ? move.to : move.from);
    if (other == nullptr || HasReachableMajority(*other, is_there)) continue;
    absent.now.push_back(move.id);
    if (std::min(waits.WithoutMajority(*other), waits.MoveOpen(move.id)) >=
        lost_ticks) {
      absent.lost.push_back(move.id);
    }
  }
  return absent;
}

std::vector<kv::SlotChange> PlanAborts(const kv::ClusterMap& map,
                                       const kv::SlotTable& table,
                                       raft::GroupId group,
                                       const AbsentPartners& absent) {
  std::vector<kv::SlotChange> steps;
  const bool runs_short =
      absent.short_member && !KV739_PLANTED(D7_move_fills_the_disk);
  for (const kv::SlotImport& import : table.imports) {
    if (import.move <= map.moves_started &&
        map.FindMove(import.move) == nullptr) {
      steps.emplace_back(kv::Abandon{import.move, {}});
    }
  }
  for (const kv::SlotMove& move : map.moves) {
    if (table.ended[move.slots.front()] >= move.id) continue;
    if (move.to == group &&
        (runs_short || absl::c_linear_search(absent.lost, move.id))) {
      steps.emplace_back(kv::Abandon{move.id, move.slots});
    }
    if (move.from != group || !SourceAborts(map, move, absent)) continue;
    const kv::SlotExport* given = table.FindExport(move.id);
    if (given == nullptr) {
      steps.emplace_back(kv::BeginExport{move.id, move.to, move.slots});
    } else if (!given->fenced || KV739_PLANTED(H7_source_aborts_when_fenced)) {
      steps.emplace_back(kv::EndExport{move.id, false});
    }
  }
  return steps;
}

}  // namespace kv739::server
