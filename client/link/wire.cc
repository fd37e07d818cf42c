#include "client/link/wire.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace kv739::client {
namespace {

// A newer server may know states that are unknown here: it has not left then.
kv::NodeState StateOf(v1::NodeState state) {
  switch (state) {
    case v1::LEAVING:
      return kv::NodeState::kLeaving;
    case v1::LEFT:
      return kv::NodeState::kLeft;
    default:
      return kv::NodeState::kActive;
  }
}

std::vector<raft::NodeId> SortedNodeIds(
    const google::protobuf::RepeatedField<uint64_t>& ids) {
  std::vector<raft::NodeId> nodes(ids.begin(), ids.end());
  std::sort(nodes.begin(), nodes.end());
  return nodes;
}

// A prefix that the server has withheld is empty.
kv::Namespaces NamespacesOf(const v1::GetMapResponse& message) {
  kv::Namespaces all;
  for (const v1::Namespace& one : message.namespaces()) {
    kv::Namespace& added = all.emplace_back();
    added.name = one.name();
    added.prefix = one.prefix();
    added.sorted = one.sorted();
    added.max_keys = one.max_keys();
    added.max_bytes = one.max_bytes();
    added.ttl_ms = one.ttl_ms();
    added.max_ttl_ms = one.max_ttl_ms();
    added.max_per_second = {one.max_keys_per_second(),
                            one.max_bytes_per_second()};
  }
  return all;
}

}  // namespace

std::unique_ptr<kv::ClusterMap> ReadMap(const v1::GetMapResponse& message) {
  auto map = std::make_unique<kv::ClusterMap>();
  map->cluster_id = message.cluster_id();
  map->generation = message.generation();
  map->epoch = message.epoch();
  map->groups_per_five = std::max(1u, message.groups_per_five());
  if (message.group_size() != 0) map->group_size = message.group_size();
  for (const v1::Node& node : message.nodes()) {
    auto address = kv::Address::Parse(node.address());
    if (!address.ok()) return nullptr;
    kv::NodeInfo info;
    info.id = raft::NodeId(node.id());
    info.address = *std::move(address);
    info.metrics_port = static_cast<uint16_t>(node.metrics_port());
    info.http_port = static_cast<uint16_t>(node.http_port());
    info.state = StateOf(node.state());
    info.zone = node.zone();
    map->nodes.push_back(std::move(info));
  }
  for (const v1::Group& group : message.groups()) {
    kv::GroupInfo info;
    info.id = raft::GroupId(group.id());
    info.members = SortedNodeIds(group.members());
    info.target = SortedNodeIds(group.target());
    // Servers of before there were targets.
    if (info.target.empty()) info.target = info.members;
    info.withdrawn = SortedNodeIds(group.withdrawn());
    info.automatic = group.automatic();
    if (group.state() == v1::DRAINING) info.state = kv::GroupState::kDraining;
    map->groups.push_back(std::move(info));
  }
  for (const v1::SlotRange& range : message.slots()) {
    if (range.first() != map->slots.size() || range.last() < range.first() ||
        range.last() >= kv::kSlotCount) {
      return nullptr;
    }
    map->slots.resize(range.last() + 1, raft::GroupId(range.group()));
  }
  if (map->slots.size() != kv::kSlotCount || map->nodes.empty()) {
    return nullptr;
  }
  map->feature_level = message.feature_level();
  map->namespaces = NamespacesOf(message);
  map->restore.standby = {.term = message.promotion().term(),
                          .promoted = message.has_promotion(),
                          .demoted = message.closed().demoted(),
                          .primary = message.promotion().from_generation()};
  map->balancing = message.balancing() == v1::PAUSED ? kv::Balancing::kPaused
                   : message.balancing() == v1::HELD ? kv::Balancing::kHeld
                                                     : kv::Balancing::kOn;
  map->slot_function =
      message.hash_tags() ? kv::SlotFunction::kTag : kv::SlotFunction::kHash;
  for (const v1::Move& move : message.moves()) {
    kv::SlotMove& info = map->moves.emplace_back();
    info.id = move.id();
    info.from = raft::GroupId(move.from());
    info.to = raft::GroupId(move.to());
    for (uint32_t slot : move.slots()) {
      if (slot >= kv::kSlotCount) return nullptr;
      info.slots.push_back(static_cast<kv::Slot>(slot));
    }
    info.cancelled = move.cancelled();
    map->moves_started = std::max(map->moves_started, info.id);
  }
  return map;
}

}  // namespace kv739::client
