#include "server/membership/member_changes.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::server {

absl::StatusOr<const kv::NodeInfo*> FindServer(const kv::ClusterMap& map,
                                               absl::string_view server) {
  const auto address = kv::Address::Parse(server);
  if (!address.ok()) return address.status();
  const kv::NodeInfo* node = map.FindNode(*address);
  if (node != nullptr) return node;
  return absl::NotFoundError(
      absl::StrCat("no server ", address->ToString(), " in the cluster"));
}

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
                       std::vector<raft::NodeId>* out) -> absl::Status {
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
  status = CheckMajority(map, group, info->members, "is currently", is_there);
  if (!status.ok()) return status;
  status =
      CheckMajority(map, group, change.group.target, "would be left", is_there);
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
  // Balancing may already have begun to fill a new group.
  for (const kv::SlotMove& move : map.moves) {
    if (move.to != to || move.cancelled) continue;
    const auto moves = [&](kv::Slot slot) {
      return std::ranges::binary_search(move.slots, slot);
    };
    if (std::erase_if(plan.change.slots, moves) > 0)
      plan.ids.push_back(move.id);
  }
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

absl::Status CheckDrained(const kv::ClusterMap& map,
                          const kv::DirectoryChange& change,
                          const DirectoryParts& parts) {
  if (!parts.check_plan) return absl::OkStatus();
  // The directory explains a change that it rejects.
  const auto after = kv::ApplyDirectoryChange(&map, change);
  return after.ok() ? parts.check_plan(map, *after) : absl::OkStatus();
}

}  // namespace kv739::server
