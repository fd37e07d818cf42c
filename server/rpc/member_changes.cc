#include "server/rpc/member_changes.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/identity_file.h"

namespace kv739::server {
namespace {

using NodeIds = std::vector<raft::NodeId>;

std::string Name(const kv::ClusterMap& map, raft::NodeId id) {
  const kv::NodeInfo* node = map.FindNode(id);
  return node != nullptr ? node->address.ToString()
                         : absl::StrCat("node ", FormatId(id.value()));
}

}  // namespace

absl::StatusOr<const kv::NodeInfo*> FindServer(const kv::ClusterMap& map,
                                               absl::string_view server) {
  const auto address = kv::Address::Parse(server);
  if (!address.ok()) return address.status();
  const kv::NodeInfo* node = map.FindNode(*address);
  if (node != nullptr) return node;
  return absl::NotFoundError(
      absl::StrCat("no server ", address->ToString(), " in the cluster"));
}

namespace {

absl::Status CheckChange(const kv::ClusterMap& map, const kv::GroupInfo& group,
                         const NodeIds& target, const IsThere& is_there) {
  absl::Status status =
      CheckMajority(map, group.id, group.members, "is currently", is_there);
  if (!status.ok()) return status;
  return CheckMajority(map, group.id, target, "would be left", is_there);
}

}  // namespace

absl::StatusOr<kv::DirectoryChange> PlanRemoval(const kv::ClusterMap& map,
                                                absl::string_view server,
                                                const IsThere& is_there,
                                                RemovalOptions options) {
  const auto node = FindServer(map, server);
  if (!node.ok()) return node.status();
  const raft::NodeId id = (*node)->id;
  options.may_wait = false;
  auto changes =
      PlanRemoval(map, absl::MakeConstSpan(&id, 1), is_there, options);
  if (!changes.ok()) return changes.status();
  if (changes->empty()) return kv::RemoveNode{id, {}};  // a retry
  return std::move(changes->front());
}

absl::StatusOr<kv::SetTarget> PlanMembers(
    const kv::ClusterMap& map, raft::GroupId group,
    const std::vector<std::string>& servers,
    const std::vector<std::string>& expected, const IsThere& is_there) {
  const kv::GroupInfo* info = map.FindGroup(group);
  if (info == nullptr) {
    return absl::NotFoundError(absl::StrCat("no group ", group.value()));
  }
  const auto ids = [&](const std::vector<std::string>& names,
                       NodeIds* out) -> absl::Status {
    for (const std::string& name : names) {
      const auto node = FindServer(map, name);
      if (!node.ok()) return node.status();
      out->push_back((*node)->id);
    }
    std::sort(out->begin(), out->end());
    return absl::OkStatus();
  };
  kv::SetTarget change;
  change.group.group = group;
  absl::Status status = ids(servers, &change.group.target);
  if (status.ok()) status = ids(expected, &change.group.expected);
  if (!status.ok()) return status;
  if (expected.empty()) change.group.expected = info->target;
  // What the directory would say goes first.
  const auto after = kv::ApplyDirectoryChange(&map, change);
  if (!after.ok()) return after.status();
  status = CheckChange(map, *info, change.group.target, is_there);
  if (!status.ok()) return status;
  return change;
}

absl::StatusOr<PlannedMoves> PlanMoves(const kv::ClusterMap& map,
                                       absl::Span<const uint32_t> slots,
                                       raft::GroupId to,
                                       const IsThere& is_there) {
  if (slots.empty())
    return absl::InvalidArgumentError("no slots were specified");
  PlannedMoves plan;
  plan.change.to = to;
  plan.change.first = map.moves_started + 1;
  for (uint32_t slot : slots) {
    if (slot >= kv::kSlotCount) {
      return absl::InvalidArgumentError(absl::StrCat(
          "there is no slot ", slot, "; the last one is ", kv::kSlotCount - 1));
    }
    plan.change.slots.push_back(static_cast<kv::Slot>(slot));
  }
  std::sort(plan.change.slots.begin(), plan.change.slots.end());
  const auto after = kv::ApplyDirectoryChange(&map, plan.change);
  if (!after.ok()) return after.status();
  for (const kv::SlotMove& move : after->moves) {
    if (move.id < plan.change.first) continue;
    plan.ids.push_back(move.id);
    for (raft::GroupId id : {move.from, move.to}) {
      const kv::GroupInfo& group = *map.FindGroup(id);
      absl::Status status =
          CheckMajority(map, id, group.members, "is currently", is_there);
      if (!status.ok()) return status;
    }
  }
  return plan;
}

namespace {

// Who leads the directory, as far as this node can tell.
std::string LeaderHint(const kv::ClusterMap& map, const HostStats& stats,
                       const IsThere& is_there) {
  for (const ReplicaStats& replica : stats.replicas) {
    if (replica.group != kv::kDirectoryGroup) continue;
    const kv::NodeInfo* node = map.FindNode(replica.core.soft.leader);
    return node == nullptr ? "" : node->address.ToString();
  }
  // Not a member: any of them knows better.
  const kv::GroupInfo* group = map.FindGroup(kv::kDirectoryGroup);
  for (raft::NodeId id : group != nullptr ? group->members : NodeIds()) {
    if (is_there(id)) return Name(map, id);
  }
  return "";
}

bool Leads(const HostStats& stats) {
  return std::any_of(stats.replicas.begin(), stats.replicas.end(),
                     [](const ReplicaStats& replica) {
                       return replica.group == kv::kDirectoryGroup &&
                              replica.core.soft.role == raft::Role::kLeader;
                     });
}

// Proposes the changes from the last to the first, until one fails.
void ProposeReversed(const DirectoryParts& parts,
                     std::vector<kv::DirectoryChange> changes,
                     DirectoryDone done) {
  const kv::DirectoryChange next = std::move(changes.back());
  changes.pop_back();
  parts.propose(next, [parts, rest = std::move(changes),
                       done = std::move(done)](DirectoryAnswer answer) mutable {
    if (!answer.status.ok() || rest.empty()) {
      done(std::move(answer));
      return;
    }
    ProposeReversed(parts, std::move(rest), std::move(done));
  });
}

}  // namespace

absl::Status CheckDrained(const kv::ClusterMap& map,
                          const kv::DirectoryChange& change,
                          const DirectoryParts& parts) {
  if (!parts.check_plan) return absl::OkStatus();
  // The directory explains a change that it rejects.
  const auto after = kv::ApplyDirectoryChange(&map, change);
  return after.ok() ? parts.check_plan(map, *after) : absl::OkStatus();
}

void ChangeMembers(RequestHandler* handler, const DirectoryParts& parts,
                   MemberPlan plan, DirectoryDone done) {
  ChangeMembersInSteps(
      handler, parts,
      [parts, plan = std::move(plan)](const kv::ClusterMap& map) mutable
      -> absl::StatusOr<std::vector<kv::DirectoryChange>> {
        absl::StatusOr<kv::DirectoryChange> change = plan(map);
        const absl::Status status =
            change.ok() ? CheckDrained(map, *change, parts) : change.status();
        if (!status.ok()) return status;
        return std::vector<kv::DirectoryChange>{*std::move(change)};
      },
      std::move(done));
}

void ChangeMembersInSteps(RequestHandler* handler, const DirectoryParts& parts,
                          MemberSteps plan, DirectoryDone done) {
  handler->CollectStats([handler, parts, plan = std::move(plan),
                         done = std::move(done)](HostStats stats) mutable {
    const std::shared_ptr<const kv::ClusterMap> map = handler->map();
    DirectoryAnswer answer;
    if (!Leads(stats)) {
      answer.status = absl::UnavailableError(
          "this server is not the leader of the metadata group (group 0) and "
          "does not know the leader");
      answer.leader = LeaderHint(*map, stats, parts.is_there);
      done(std::move(answer));
      return;
    }
    auto changes = plan(*map);
    if (!changes.ok() || changes->empty()) {
      answer.status = changes.status();
      answer.epoch = map->epoch;
      done(std::move(answer));
      return;
    }
    std::reverse(changes->begin(), changes->end());
    ProposeReversed(parts, *std::move(changes), std::move(done));
  });
}

}  // namespace kv739::server
