#include "kv/directory/placement_change.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

absl::StatusOr<NodeInfo*> FindPresentNode(ClusterMap* map, raft::NodeId id) {
  for (NodeInfo& node : map->nodes) {
    if (node.id == id && node.state != NodeState::kLeft) return &node;
  }
  return absl::NotFoundError(absl::StrCat(
      "the cluster has no node ", absl::Hex(id.value(), absl::kZeroPad16)));
}

}  // namespace

absl::Status ApplyPlacementChange(const SetZone& change, ClusterMap* map) {
  absl::Status status = CheckZone(change.zone);
  if (!status.ok()) return status;
  const absl::StatusOr<NodeInfo*> node = FindPresentNode(map, change.node);
  if (!node.ok()) return node.status();
  (*node)->zone = change.zone;
  return absl::OkStatus();
}

absl::Status ApplyPlacementChange(const SetRespPort& change, ClusterMap* map) {
  const absl::StatusOr<NodeInfo*> node = FindPresentNode(map, change.node);
  if (node.ok()) (*node)->resp_port = change.port;
  return node.status();
}

absl::Status ApplyPlacementChange(const SetMachine& change, ClusterMap* map) {
  const absl::StatusOr<NodeInfo*> node = FindPresentNode(map, change.node);
  if (!node.ok()) return node.status();
  (*node)->machine = change.machine;
  return CheckMachine(change.machine);
}

absl::Status ApplyPlacementChange(const SetKeptSpares& change,
                                  ClusterMap* map) {
  if (change.count > kMaxKeptSpares) {
    return absl::InvalidArgumentError("keep_spares is too large");
  }
  map->keep_spares = change.count;
  return absl::OkStatus();
}

absl::Status ApplyPlacementChange(const SetLeaderZone& change,
                                  ClusterMap* map) {
  absl::Status status = CheckZone(change.zone);
  if (status.ok()) map->leader_zone = change.zone;
  return status;
}

absl::Status ApplyPlacementChange(const ExchangeNodes& change,
                                  ClusterMap* map) {
  if (change.epoch != map->epoch) {
    return absl::AbortedError(absl::StrCat("the cluster map of epoch ",
                                           change.epoch, " is out of date"));
  }
  for (raft::NodeId id : {change.first, change.second}) {
    const absl::StatusOr<NodeInfo*> node = FindPresentNode(map, id);
    if (!node.ok()) return node.status();
    if ((*node)->state != NodeState::kActive) {
      return absl::FailedPreconditionError(
          absl::StrCat((*node)->address.ToString(), " is leaving the cluster"));
    }
  }
  for (GroupInfo& group : map->groups) {
    const auto involves = [&](raft::NodeId id) {
      return group.Concerns(id) || absl::c_linear_search(group.planned, id);
    };
    if (!involves(change.first) && !involves(change.second)) continue;
    if (group.changing() || !group.planned.empty() ||
        group.state != GroupState::kServing) {
      return absl::FailedPreconditionError(
          absl::StrCat("group ", group.id.value(), " is changing"));
    }
    for (raft::NodeId& id : group.target) {
      if (id == change.first) {
        id = change.second;
      } else if (id == change.second) {
        id = change.first;
      }
    }
    absl::c_sort(group.target);
  }
  return absl::OkStatus();
}

absl::Status ApplyPlacementChange(const SetAddress& change, ClusterMap* map) {
  const absl::StatusOr<NodeInfo*> node = FindPresentNode(map, change.node);
  if (!node.ok()) return node.status();
  const bool is_move = change.from != Address();
  if (is_move && (*node)->address != change.from) {
    return absl::AbortedError(
        absl::StrCat("the server is no longer at ", change.from.ToString()));
  }
  for (const NodeInfo& other : map->nodes) {
    if (other.id == change.node || other.state == NodeState::kLeft) continue;
    if (!is_move) return absl::FailedPreconditionError("it is not alone");
    if (other.address == change.address) {
      return absl::FailedPreconditionError(absl::StrCat(
          "another member has the address ", change.address.ToString()));
    }
  }
  (*node)->address = change.address;
  (*node)->metrics_port = change.metrics_port;
  (*node)->http_port = change.http_port;
  return CheckNode(**node);
}

absl::Status ApplyPlacementChange(const SpreadOverHosts& /*change*/,
                                  ClusterMap* map) {
  map->spread_over_hosts = true;
  return absl::OkStatus();
}

absl::Status ApplyPlacementChange(const SetGroupSize& change, ClusterMap* map) {
  if (!IsGroupSize(change.size)) {
    return absl::InvalidArgumentError("the group size must be 3 or 5");
  }
  map->group_size = change.size;
  return absl::OkStatus();
}

}  // namespace kv739::kv
