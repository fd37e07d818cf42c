#include "server/membership/removal_plan.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/directory/small_group.h"
#include "server/base/identity_file.h"
#include "server/membership/live_majority.h"
#include "server/membership/removal_search.h"

namespace kv739::server {
namespace {

using DirectoryChanges = std::vector<kv::DirectoryChange>;
using NodeIdSet = absl::flat_hash_set<raft::NodeId>;

// Those of `ids` that have this state, sorted, each once.
absl::StatusOr<std::vector<raft::NodeId>> NodesInState(
    const kv::ClusterMap& map, absl::Span<const raft::NodeId> ids,
    kv::NodeState state) {
  std::vector<raft::NodeId> found;
  for (raft::NodeId id : ids) {
    const kv::NodeInfo* node = map.FindNode(id);
    if (node == nullptr) {
      return absl::NotFoundError(
          absl::StrCat("no node ", FormatId(id.value()), " in the cluster"));
    }
    if (node->state == state) found.push_back(id);
  }
  absl::c_sort(found);
  found.erase(std::unique(found.begin(), found.end()), found.end());
  return found;
}

// What differs between the groups of `map` and the end state.
kv::RemoveNodes ChangeTowards(const kv::ClusterMap& map,
                              const std::vector<EndVoters>& end) {
  kv::RemoveNodes change;
  for (size_t i = 0; i < end.size(); ++i) {
    const kv::GroupInfo& group = map.groups[i];
    const bool draining = group.state == kv::GroupState::kDraining;
    if (end[i].empty()) {
      if (!draining) change.drained.push_back(group.id);
      continue;
    }
    if (draining) change.kept.push_back(group.id);
    if (end[i] != kv::FinalVoters(group)) {
      change.targets.push_back({group.id, group.target, end[i]});
    }
  }
  return change;
}

// The same end state, one server at a time. Replacements come first, so no
// group is ever smaller than it is at the end.
DirectoryChanges ChangesPerServer(const kv::ClusterMap& map,
                                  const std::vector<raft::NodeId>& leaving,
                                  const std::vector<EndVoters>& end) {
  std::vector<kv::RemoveNode> steps;
  steps.reserve(leaving.size());
  for (raft::NodeId id : leaving) steps.push_back({id, {}});
  for (size_t i = 0; i < end.size(); ++i) {
    const kv::GroupInfo& group = map.groups[i];
    kv::GroupTarget* last = nullptr;
    std::vector<raft::NodeId> target = group.target;
    for (kv::RemoveNode& step : steps) {
      if (!group.Concerns(step.node)) continue;
      if (end[i].empty()) {
        step.drained.push_back(group.id);
        continue;
      }
      const std::vector<raft::NodeId> before = target;
      const auto joiner = absl::c_find_if(end[i], [&](raft::NodeId id) {
        return !absl::c_linear_search(target, id);
      });
      if (std::erase(target, step.node) > 0 && joiner != end[i].end()) {
        target.insert(absl::c_lower_bound(target, *joiner), *joiner);
      }
      step.targets.push_back({group.id, before, target});
      last = &step.targets.back();
    }
    if (last != nullptr) last->target = end[i];
  }
  return {steps.begin(), steps.end()};
}

// Puts members that were to be replaced back into the target.
void RestoreVoters(const NodeIdSet& staying, kv::GroupInfo* group) {
  std::vector<raft::NodeId>& target = group->target;
  for (raft::NodeId id : group->members) {
    if (!staying.contains(id) || absl::c_linear_search(target, id)) continue;
    const auto joiner = absl::c_find_if(target, [&](raft::NodeId other) {
      return !absl::c_linear_search(group->members, other);
    });
    if (joiner != target.end() && target.size() >= group->members.size()) {
      // It keeps its place until the group has released it.
      group->withdrawn.push_back(*joiner);
      target.erase(joiner);
    }
    if (target.size() < kv::kLargestGroup) {
      target.insert(absl::c_lower_bound(target, id), id);
    }
  }
}

// The map as if the removal of `staying` had not been requested, and no group
// were waiting. Other leaving servers may be in any target.
kv::ClusterMap WithoutRemoval(kv::ClusterMap map, const NodeIdSet& staying,
                              absl::FunctionRef<bool(raft::NodeId)> is_there) {
  for (kv::NodeInfo& node : map.nodes) {
    if (staying.contains(node.id)) node.state = kv::NodeState::kActive;
  }
  NodeIdSet involved = staying;
  for (kv::GroupInfo& group : map.groups) {
    for (raft::NodeId id : std::exchange(group.planned, {})) {
      if (!group.Concerns(id)) involved.insert(id);
    }
  }
  for (kv::GroupInfo& group : map.groups) {
    if (group.state == kv::GroupState::kDraining) {
      const bool reopens =
          absl::c_any_of(
              group.target,
              [&](raft::NodeId id) { return involved.contains(id); }) &&
          CheckMajority(map, group.id, group.members, "", is_there).ok();
      if (!reopens) continue;
      group.state = kv::GroupState::kServing;
    }
    RestoreVoters(staying, &group);
  }
  return map;
}

}  // namespace

absl::StatusOr<DirectoryChanges> PlanRemoval(
    const kv::ClusterMap& map, absl::Span<const raft::NodeId> leaving,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options) {
  auto active = NodesInState(map, leaving, kv::NodeState::kActive);
  if (!active.ok()) return active.status();
  if (active->empty()) return DirectoryChanges();
  const NodeIdSet named(active->begin(), active->end());
  std::vector<raft::NodeId> rest = map.groups.front().target;
  std::erase_if(rest, [&named](raft::NodeId id) { return named.contains(id); });
  if (kv::MayStaySmall(map, rest))
    return ChangesPerServer(map, *active, {rest});
  const auto end = SearchEndState(map, named, is_there, options);
  if (!end.ok()) return end.status();
  kv::RemoveNodes change = ChangeTowards(map, *end);
  change.leaving = *std::move(active);
  return DirectoryChanges{std::move(change)};
}

absl::StatusOr<kv::ClusterMap> FitRemoval(
    const kv::ClusterMap& map, DirectoryChanges* changes,
    absl::FunctionRef<absl::Status(const kv::ClusterMap&)> check) {
  kv::ClusterMap after = map;
  for (const kv::DirectoryChange& change : *changes) {
    auto next = kv::ApplyDirectoryChange(&after, change);
    if (!next.ok()) return next.status();
    after = *std::move(next);
  }
  const absl::Status status =
      changes->empty() ? absl::OkStatus() : check(after);
  if (status.ok()) return after;
  const auto* plan = std::get_if<kv::RemoveNodes>(&changes->front());
  if (plan == nullptr) return status;
  kv::RemoveNodes overlapping = *plan;
  overlapping.overlap = true;
  auto other = kv::ApplyDirectoryChange(&map, overlapping);
  if (!other.ok()) return status;
  absl::Status fits = check(*other);
  if (!fits.ok()) return fits;
  changes->front() = std::move(overlapping);
  return other;
}

absl::StatusOr<DirectoryChanges> PlanRemovalUndo(
    const kv::ClusterMap& map, absl::Span<const raft::NodeId> staying,
    absl::FunctionRef<bool(raft::NodeId)> is_there,
    const RemovalOptions& options) {
  const auto left = NodesInState(map, staying, kv::NodeState::kLeft);
  if (!left.ok()) return left.status();
  auto leaving = NodesInState(map, staying, kv::NodeState::kLeaving);
  if (leaving->empty()) {
    if (left->empty()) return DirectoryChanges();
    return absl::FailedPreconditionError(
        absl::StrCat(map.FindNode(left->front())->address.ToString(),
                     " has already left the cluster; to add it again, start it "
                     "with an empty data directory"));
  }
  const auto end = SearchEndState(
      WithoutRemoval(map, {leaving->begin(), leaving->end()}, is_there), {},
      is_there, options);
  if (!end.ok()) return end.status();
  kv::RemoveNodes change = ChangeTowards(map, *end);
  change.staying = *std::move(leaving);
  return DirectoryChanges{std::move(change)};
}

}  // namespace kv739::server
