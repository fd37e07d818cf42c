#include "server/membership/forced_cancel.h"

#include <algorithm>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "server/membership/wait_times.h"

namespace kv739::server {

absl::StatusOr<std::vector<kv::DirectoryChange>> PlanForcedCancel(
    const kv::ClusterMap& map, uint64_t move,
    absl::FunctionRef<bool(raft::NodeId)> is_there) {
  const auto cancelled = kv::ApplyDirectoryChange(&map, kv::CancelMove{move});
  if (!cancelled.ok()) return cancelled.status();
  const raft::GroupId to = map.FindMove(move)->to;
  if (HasReachableMajority(*map.FindGroup(to), is_there)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot force the end of move ", move, ": group ", to.value(),
        " has a live majority and may be serving its slots; cancel the move "
        "without force"));
  }
  if (std::find(map.slots.begin(), map.slots.end(), to) != map.slots.end()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot force the end of move ", move, ": that removes group ",
        to.value(),
        ", which owns other slots; restore a majority of its servers"));
  }
  std::vector<kv::DirectoryChange> changes = {kv::DrainGroup{to}};
  for (const kv::SlotMove& open : map.moves) {
    if (open.to == to) changes.emplace_back(kv::MoveEnded{open.id, false});
  }
  changes.emplace_back(kv::CloseGroup{to});
  return changes;
}

}  // namespace kv739::server
