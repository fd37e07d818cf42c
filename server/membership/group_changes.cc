#include "server/membership/group_changes.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/membership/zone_spread.h"

namespace kv739::server {

absl::StatusOr<kv::FormGroup> PlanGroup(const kv::ClusterMap& map,
                                        const std::vector<std::string>& servers,
                                        const IsThere& is_there) {
  kv::FormGroup change;
  change.id = map.NextGroup();
  for (const std::string& server : servers) {
    const auto node = FindServer(map, server);
    if (!node.ok()) return node.status();
    if (!is_there((*node)->id)) {
      return absl::FailedPreconditionError(
          absl::StrCat((*node)->address.ToString(), " is not connected"));
    }
    change.target.push_back((*node)->id);
  }
  if (servers.empty()) {
    for (raft::NodeId spare : map.Spares()) {
      if (is_there(spare)) change.target.push_back(spare);
    }
    if (change.target.size() < kv::kFullGroup) {
      return absl::FailedPreconditionError(
          absl::StrCat("not enough spare servers: ", change.target.size(),
                       " available, but a group needs ", kv::kFullGroup,
                       "; start more servers, or name the servers (at least ",
                       kv::kSmallestGroup, ")"));
    }
    change.target = ChooseNewGroup(map, change.target);
  }
  std::sort(change.target.begin(), change.target.end());
  change.seed = change.target.front();
  const auto after = kv::ApplyDirectoryChange(&map, change);
  if (!after.ok()) return after.status();
  return change;
}

absl::StatusOr<kv::DrainGroup> PlanDrain(const kv::ClusterMap& map,
                                         raft::GroupId group, bool undo,
                                         const IsThere& is_there) {
  const kv::DrainGroup change{group, undo};
  const auto after = kv::ApplyDirectoryChange(&map, change);
  if (!after.ok()) return after.status();
  const kv::GroupInfo& info = *map.FindGroup(group);
  if (undo || !absl::c_linear_search(map.slots, group)) return change;
  absl::Status status =
      CheckMajority(map, group, info.members, "is currently", is_there);
  if (!status.ok()) return status;
  return change;
}

}  // namespace kv739::server
