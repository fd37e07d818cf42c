#include "server/membership/group_changes.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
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
    if (change.target.size() < map.group_size) {
      return absl::FailedPreconditionError(
          absl::StrCat("not enough spare servers: ", change.target.size(),
                       " available, but a group needs ", map.group_size,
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

ResizePlan PlanResize(const kv::ClusterMap& map, const IsThere& is_there,
                      const RemovalOptions& options) {
  const size_t size = map.group_size;
  ResizePlan plan;
  std::vector<const kv::GroupInfo*> open;
  for (const kv::GroupInfo& group : map.groups) {
    const size_t voters = kv::FinalVoters(group).size();
    if (voters == size || group.state == kv::GroupState::kDraining) continue;
    const size_t live = absl::c_count_if(group.target, is_there);
    if (group.changing() || !group.planned.empty() || 2 * live <= voters ||
        (voters > size && live < size)) {
      plan.skipped.push_back(group.id);
    } else {
      open.push_back(&group);
    }
  }
  std::vector<raft::NodeId> spares;
  absl::flat_hash_map<raft::NodeId, int64_t> room;  // for further groups
  for (const auto& [id, places] : map.Candidates()) {
    room[spares.emplace_back(id)] = map.groups_per_five - places;
  }
  for (auto first = open.begin(); first != open.end();) {
    const std::vector<raft::NodeId>& voters = (*first)->target;
    const auto last = std::stable_partition(
        first, open.end(), [&](auto* g) { return g->target == voters; });
    const bool grows = voters.size() < size;
    const auto take = [&](raft::NodeId id) {
      if (!grows) return is_there(id) || KV739_PLANTED(M12_dead_voter_is_kept);
      const auto fits = [&](auto* g) { return options.fits(g->id, id); };
      if (!is_there(id) || room[id] < last - first) return false;
      if (options.fits && !std::all_of(first, last, fits)) return false;
      room[id] -= last - first;
      return true;
    };
    auto target = grows ? voters : std::vector<raft::NodeId>();
    // An interrupted resize may have changed a sibling already.
    for (const kv::GroupInfo& other : map.groups) {
      if (other.target.size() == size &&
          (absl::c_includes(other.target, voters) ||
           absl::c_includes(voters, other.target))) {
        target = ChooseNewGroup(map, other.target, target, take);
      }
    }
    target = ChooseNewGroup(map, grows ? spares : voters, target, take);
    if (KV739_PLANTED(M12_shrinking_ignores_zones) && !grows) {
      target.assign(voters.begin(), voters.begin() + size);
    }
    if (grows && SurvivesAnyZone(map, voters) && !SurvivesAnyZone(map, target))
      target = voters;
    plan.missing_servers += size - target.size();
    for (; first != last; ++first) {
      if (target == voters) continue;
      plan.changes.push_back({(*first)->id, voters, target});
    }
  }
  return plan;
}

}  // namespace kv739::server
