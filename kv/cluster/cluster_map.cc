#include "kv/cluster/cluster_map.h"

#include <xxhash.h>

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/cluster/ring.h"
#include "kv/cluster/zone_layout.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Never 0 and never one of `taken`: the next seed is tried until it is so.
uint64_t HashName(absl::string_view name,
                  const absl::flat_hash_set<raft::NodeId>& taken) {
  for (uint64_t seed = 0;; ++seed) {
    const uint64_t hash = XXH3_64bits_withSeed(name.data(), name.size(), seed);
    if (hash != 0 && !taken.contains(raft::NodeId(hash))) return hash;
  }
}

}  // namespace

const NodeInfo* ClusterMap::FindNode(raft::NodeId id) const {
  for (const NodeInfo& node : nodes) {
    if (node.id == id) return &node;
  }
  return nullptr;
}

const NodeInfo* ClusterMap::FindNode(const Address& address) const {
  const NodeInfo* left = nullptr;
  for (const NodeInfo& node : nodes) {
    if (!(node.address == address)) continue;
    if (node.state != NodeState::kLeft) return &node;
    left = &node;
  }
  return left;
}

bool GroupInfo::Concerns(raft::NodeId node) const {
  return std::binary_search(members.begin(), members.end(), node) ||
         std::binary_search(target.begin(), target.end(), node) ||
         std::binary_search(withdrawn.begin(), withdrawn.end(), node);
}

bool ClusterMap::IsReplaced(raft::NodeId id) const {
  const NodeInfo* const node = FindNode(id);
  return node != nullptr && node->state == NodeState::kLeft &&
         FindNode(node->address)->state != NodeState::kLeft;
}

const GroupInfo* ClusterMap::FindGroup(raft::GroupId id) const {
  const auto it = std::lower_bound(
      groups.begin(), groups.end(), id,
      [](const GroupInfo& group, raft::GroupId g) { return group.id < g; });
  return it != groups.end() && it->id == id ? &*it : nullptr;
}

const AccessToken* ClusterMap::FindToken(absl::string_view hash) const {
  const auto it =
      std::lower_bound(tokens.begin(), tokens.end(), hash,
                       [](const AccessToken& token, absl::string_view h) {
                         return token.hash < h;
                       });
  return it != tokens.end() && it->hash == hash ? &*it : nullptr;
}

const SlotMove* ClusterMap::FindMove(uint64_t id) const {
  const auto it = std::lower_bound(
      moves.begin(), moves.end(), id,
      [](const SlotMove& move, uint64_t m) { return move.id < m; });
  return it != moves.end() && it->id == id ? &*it : nullptr;
}

raft::GroupId ClusterMap::NextGroup() const {
  const uint64_t above = groups.empty() ? 0 : groups.back().id.value() + 1;
  return raft::GroupId(std::max(next_group, above));
}

absl::flat_hash_map<raft::NodeId, size_t> ClusterMap::Places() const {
  absl::flat_hash_map<raft::NodeId, size_t> places;
  for (const GroupInfo& group : groups) {
    for (raft::NodeId id : group.members) ++places[id];
    if (!group.changing()) continue;
    for (raft::NodeId id : group.withdrawn) ++places[id];
    for (raft::NodeId id : group.target) {
      if (!std::binary_search(group.members.begin(), group.members.end(), id)) {
        ++places[id];
      }
    }
  }
  return places;
}

std::vector<Candidate> ClusterMap::Candidates() const {
  const absl::flat_hash_map<raft::NodeId, size_t> places = Places();
  std::vector<Candidate> candidates;
  for (const NodeInfo& node : nodes) {
    if (node.state != NodeState::kActive) continue;
    const auto it = places.find(node.id);
    const size_t taken = it == places.end() ? 0 : it->second;
    if (taken < groups_per_five) candidates.push_back({node.id, taken});
  }
  return candidates;
}

std::vector<raft::NodeId> ClusterMap::Spares() const {
  std::vector<raft::NodeId> spares;
  for (const Candidate& candidate : Candidates()) {
    if (candidate.places == 0) spares.push_back(candidate.id);
  }
  return spares;
}

ClusterMap InitialClusterMap(const ClusterFile& file) {
  ClusterMap map;
  map.epoch = 1;
  map.groups_per_five = file.groups_per_five;
  std::string all;
  absl::flat_hash_set<raft::NodeId> taken;
  for (const ServerLine& server : file.servers) {
    const std::string name = server.address.ToString();
    absl::StrAppend(&all, name, "\n");
    const raft::NodeId id(HashName(name, taken));
    taken.insert(id);
    map.nodes.push_back({id, server.address, server.metrics_port,
                         server.http_port, NodeState::kActive});
  }
  // No address has this form, and clusters of one group per five keep the ids
  // that they have always had.
  if (map.groups_per_five > 1) {
    absl::StrAppend(&all, "groups_per_five=", map.groups_per_five, "\n");
  }
  if (file.hash_tags.value_or(false)) {
    absl::StrAppend(&all, "hash_tags=on\n");
    map.slot_function = SlotFunction::kTag;
    // Servers that do not know it cannot read such a file.
    map.feature_level = 1;
  }
  map.group_size = file.group_size;
  if (map.group_size != kDefaultGroupSize) {
    if (!KV739_PLANTED(M12_size_is_not_in_the_cluster_id)) {
      absl::StrAppend(&all, "group_size=", map.group_size, "\n");
    }
    // The map's encoding has a group size only above level 0.
    map.feature_level = 1;
  }
  const size_t count = map.nodes.size();
  // A client's file may name fewer servers than a group has.
  const size_t size = count < map.group_size
                          ? std::min(count, kMinClusterServers)
                          : map.group_size;
  const std::vector<size_t> order = InitialOrder(file.servers, size);
  // Servers that would form different groups must not start together.
  if (!std::is_sorted(order.begin(), order.end())) {
    absl::StrAppend(&all, "order=", absl::StrJoin(order, ","), "\n");
  }
  if (file.spare_sets > 0) {
    absl::StrAppend(&all, "spare_sets=", file.spare_sets, "\n");
  }
  map.cluster_id = HashName(all, {});

  std::vector<raft::GroupId> ids;
  const size_t voters = count - file.spare_sets * size;
  for (size_t first = 0; first + size <= voters; first += size) {
    GroupInfo group;
    for (size_t i = first; i < first + size; ++i) {
      group.members.push_back(map.nodes[order[i]].id);
    }
    std::sort(group.members.begin(), group.members.end());
    group.target = group.members;
    for (uint32_t n = 0; n < map.groups_per_five; ++n) {
      group.id = raft::GroupId(ids.size());
      ids.push_back(group.id);
      map.groups.push_back(group);
    }
  }
  map.slots = AssignSlots(std::move(ids));
  return map;
}

ClusterFile ForNewCluster(ClusterFile file) {
  file.hash_tags = file.hash_tags.value_or(true);
  const size_t count = file.servers.size();
  const size_t kept = std::min<size_t>(count, file.keep_spares.value_or(0));
  const auto sets = [&](size_t servers) {
    return std::max<size_t>(1, servers / file.group_size);
  };
  file.spare_sets = sets(count) - sets(count - kept);
  return file;
}

std::optional<ClusterFile> AsCreated(ClusterFile file, uint64_t cluster_id) {
  file.spare_sets = 0;
  do {
    for (const bool hash_tags : {true, false}) {
      file.hash_tags = hash_tags;
      if (InitialClusterMap(file).cluster_id == cluster_id) return file;
    }
  } while (++file.spare_sets < file.servers.size() / file.group_size);
  return std::nullopt;
}

}  // namespace kv739::kv
