// Admin.RemoveServer, Admin.RemoveServers and Admin.SetGroupSize.
#include <memory>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "server/membership/group_changes.h"
#include "server/membership/removal_plan.h"
#include "server/rpc/admin_answer.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {
namespace {

using RemovalSteps = std::vector<kv::DirectoryChange>;

// For one plan: it counts the replicas that the plan assigns.
RemovalOptions WithinDiskSpace(const kv::ClusterMap& map,
                               const DirectoryParts& parts) {
  RemovalOptions options;
  if (!parts.space) return options;
  options.fits = [budget =
                      std::make_shared<SpaceBudget>(map, parts.space(map))](
                     raft::GroupId group, raft::NodeId node) {
    return budget->ReserveReplica(group, node);
  };
  return options;
}

// The groups of `after` that the request changes, or that the leaving servers
// among `named` wait for.
std::vector<const kv::GroupInfo*> AffectedGroups(
    const kv::ClusterMap& before, const kv::ClusterMap& after,
    const absl::flat_hash_set<raft::NodeId>& named) {
  absl::flat_hash_set<raft::NodeId> awaited;
  for (const kv::NodeInfo& node : after.nodes) {
    if (node.state == kv::NodeState::kLeaving && named.contains(node.id)) {
      awaited.insert(node.id);
    }
  }
  const auto has_awaited = [&](const kv::GroupInfo& group) {
    const auto is = [&](raft::NodeId id) { return awaited.contains(id); };
    return absl::c_any_of(group.members, is) ||
           absl::c_any_of(group.target, is) ||
           absl::c_any_of(group.withdrawn, is);
  };
  absl::flat_hash_set<raft::NodeId> to_be_freed;
  for (const kv::GroupInfo& group : after.groups) {
    if (!has_awaited(group)) continue;
    for (raft::NodeId id : group.planned) {
      if (!group.Concerns(id)) to_be_freed.insert(id);
    }
  }
  std::vector<const kv::GroupInfo*> affected;
  for (const kv::GroupInfo& group : after.groups) {
    const kv::GroupInfo& old = *before.FindGroup(group.id);
    const bool frees = group.state == kv::GroupState::kDraining &&
                       absl::c_any_of(group.target, [&](raft::NodeId id) {
                         return to_be_freed.contains(id);
                       });
    if (frees || has_awaited(group) || group.state != old.state ||
        kv::FinalVoters(group) != kv::FinalVoters(old)) {
      affected.push_back(&group);
    }
  }
  return affected;
}

void DescribeRemoval(const kv::ClusterMap& before, const kv::ClusterMap& after,
                     const std::vector<raft::NodeId>& named,
                     const DirectoryParts& parts,
                     v1::RemoveServersResponse* response) {
  absl::flat_hash_map<raft::NodeId, std::string> addresses;
  for (const kv::NodeInfo& node : after.nodes) {
    addresses[node.id] = node.address.ToString();
  }
  for (const kv::GroupInfo* group :
       AffectedGroups(before, after, {named.begin(), named.end()})) {
    v1::GroupPlan* plan = response->add_groups();
    plan->set_group(group->id.value());
    plan->set_slots(
        static_cast<uint32_t>(absl::c_count(after.slots, group->id)));
    if (parts.group_bytes) plan->set_bytes(parts.group_bytes(group->id));
    for (raft::NodeId id : group->members) plan->add_before(addresses[id]);
    if (group->state == kv::GroupState::kDraining) continue;
    for (raft::NodeId id : kv::FinalVoters(*group)) {
      plan->add_after(addresses[id]);
    }
  }
  absl::flat_hash_set<raft::NodeId> voters;
  for (const kv::GroupInfo& group : after.groups) {
    if (group.state == kv::GroupState::kDraining) continue;
    voters.insert(kv::FinalVoters(group).begin(), kv::FinalVoters(group).end());
  }
  for (const kv::NodeInfo& node : after.nodes) {
    if (node.state == kv::NodeState::kActive && !voters.contains(node.id)) {
      response->add_spares(addresses[node.id]);
    }
  }
}

absl::StatusOr<RemovalSteps> PlanRequestedRemoval(
    const kv::ClusterMap& map, const v1::RemoveServersRequest& request,
    const DirectoryParts& parts, v1::RemoveServersResponse* response) {
  if (request.servers().empty() ||
      static_cast<size_t>(request.servers().size()) > kv::kMaxNodes) {
    return absl::InvalidArgumentError(
        absl::StrCat("specify 1 to ", kv::kMaxNodes, " servers"));
  }
  std::vector<raft::NodeId> named;
  for (const std::string& server : request.servers()) {
    const auto node = FindServer(map, server);
    if (!node.ok()) return node.status();
    named.push_back((*node)->id);
  }
  const RemovalOptions options = WithinDiskSpace(map, parts);
  auto steps = request.undo()
                   ? PlanRemovalUndo(map, named, parts.is_there, options)
                   : PlanRemoval(map, named, parts.is_there, options);
  if (!steps.ok()) return steps.status();
  const auto after = FitRemoval(map, &*steps, [&](const kv::ClusterMap& next) {
    return parts.check_plan ? parts.check_plan(map, next) : absl::OkStatus();
  });
  if (!after.ok()) return after.status();
  DescribeRemoval(map, *after, named, parts, response);
  if (request.dry_run()) steps->clear();
  return steps;
}

absl::StatusOr<RemovalSteps> PlanRequestedSize(
    const kv::ClusterMap& map, const v1::SetGroupSizeRequest& request,
    const DirectoryParts& parts, v1::SetGroupSizeResponse* response) {
  const kv::SetGroupSize record{request.size()};
  const auto sized = kv::ApplyDirectoryChange(&map, record);
  if (!sized.ok()) return sized.status();
  if (!request.dry_run() && map.group_size != record.size) {
    if (!request.resize()) return RemovalSteps{record};
    return absl::AbortedError("another command has set a different size");
  }
  const ResizePlan plan =
      PlanResize(*sized, parts.responds ? parts.responds : parts.is_there,
                 WithinDiskSpace(map, parts));
  for (raft::GroupId id : plan.skipped) response->add_skipped(id.value());
  response->set_missing_servers(plan.missing_servers);
  RemovalSteps steps;
  if (!request.dry_run() && !request.resize()) return steps;
  for (const kv::GroupTarget& change : plan.changes) {
    if (!request.dry_run()) {
      if (change.expected != plan.changes.front().expected) break;
      steps.emplace_back(kv::SetTarget{change});
    }
    v1::GroupPlan* out = response->add_groups();
    out->set_group(change.group.value());
    for (raft::NodeId id : change.target)
      out->add_after(map.FindNode(id)->address.ToString());
  }
  return steps;
}

}  // namespace

void AdminService::RemoveServer(
    UnaryCall<v1::RemoveServerRequest, v1::RemoveServerResponse>* call) {
  Change(call,
         [server = call->request().server(), parts = rules_.directory](
             const kv::ClusterMap& map) -> absl::StatusOr<kv::DirectoryChange> {
           return PlanRemoval(map, server, parts.is_there,
                              WithinDiskSpace(map, parts));
         });
}

template <typename Call, typename Plan>
void AdminService::ChangeInSteps(Call* call, Plan plan) {
  if (RefusesChange(call)) return;
  ChangeMembersInSteps(
      loop_->handler(), rules_.directory,
      [call = call->shared_from_this(), plan,
       parts = rules_.directory](const kv::ClusterMap& map) {
        return plan(map, call->request(), parts, &call->response());
      },
      FinishWith(call->shared_from_this()));
}

void AdminService::RemoveServers(
    UnaryCall<v1::RemoveServersRequest, v1::RemoveServersResponse>* call) {
  ChangeInSteps(call, &PlanRequestedRemoval);
}

void AdminService::SetGroupSize(
    UnaryCall<v1::SetGroupSizeRequest, v1::SetGroupSizeResponse>* call) {
  ChangeInSteps(call, &PlanRequestedSize);
}

}  // namespace kv739::server
