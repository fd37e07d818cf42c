#include "kv/cluster/zone_layout.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"

namespace kv739::kv {
namespace {

size_t ExcessOfOrder(absl::Span<const ServerLine> servers,
                     const std::vector<size_t>& order, size_t group_size) {
  size_t excess = 0;
  std::vector<absl::string_view> zones(group_size);
  for (size_t first = 0; first + group_size <= order.size();
       first += group_size) {
    for (size_t i = 0; i < group_size; ++i) {
      zones[i] = servers[order[first + i]].zone;
    }
    excess += ExcessVoters(zones);
  }
  return excess;
}

// Takes the spares from the largest zones, and deals the other servers to the
// groups in turn, one zone after another.
std::vector<size_t> DealByZone(absl::Span<const ServerLine> servers,
                               size_t group_size) {
  std::map<absl::string_view, std::vector<size_t>> by_zone;
  for (size_t i = 0; i < servers.size(); ++i) {
    by_zone[servers[i].zone].push_back(i);
  }
  const size_t groups = servers.size() / group_size;
  std::vector<size_t> order(servers.size());
  for (size_t spare = groups * group_size; spare < order.size(); ++spare) {
    std::vector<size_t>& largest =
        absl::c_max_element(by_zone, [](const auto& a, const auto& b) {
          return a.second.size() < b.second.size();
        })->second;
    order[spare] = largest.back();
    largest.pop_back();
  }
  size_t dealt = 0;
  for (const auto& [zone, positions] : by_zone) {
    for (const size_t position : positions) {
      order[dealt % groups * group_size + dealt / groups] = position;
      ++dealt;
    }
  }
  return order;
}

}  // namespace

size_t ExcessVoters(absl::Span<const absl::string_view> zones) {
  const size_t most = MostVotersPerZone(zones.size());
  size_t excess = 0;
  for (const auto* it = zones.begin(); it != zones.end(); ++it) {
    const auto earlier = std::count(zones.begin(), it, *it);
    if (static_cast<size_t>(earlier) >= most) ++excess;
  }
  return excess;
}

absl::string_view ZoneOf(absl::Span<const NodeInfo> nodes, raft::NodeId id) {
  for (const NodeInfo& node : nodes) {
    if (node.id == id) return node.zone;
  }
  return {};
}

size_t VotersInSameZone(absl::Span<const NodeInfo> nodes,
                        absl::Span<const raft::NodeId> voters,
                        raft::NodeId candidate) {
  const absl::string_view zone = ZoneOf(nodes, candidate);
  const auto* own = std::ranges::find(nodes, candidate, &NodeInfo::id);
  if (zone.empty()) {
    return voters.size() + absl::c_count_if(nodes, [&](const NodeInfo& node) {
             return own != nodes.end() &&
                    absl::c_linear_search(voters, node.id) &&
                    node.Host() == own->Host();
           });
  }
  return absl::c_count_if(
      voters, [&](raft::NodeId voter) { return ZoneOf(nodes, voter) == zone; });
}

std::optional<size_t> GroupsAtZoneRisk(const ClusterMap& map) {
  absl::flat_hash_map<raft::NodeId, absl::string_view> zone_of;
  for (const NodeInfo& node : map.nodes) {
    if (!node.zone.empty()) zone_of[node.id] = node.zone;
  }
  if (zone_of.empty()) return std::nullopt;
  size_t at_risk = 0;
  std::vector<absl::string_view> zones;
  for (const GroupInfo& group : map.groups) {
    if (group.state == GroupState::kForming) continue;
    zones.resize(group.members.size());
    absl::c_transform(group.members, zones.begin(),
                      [&zone_of](raft::NodeId id) { return zone_of[id]; });
    if (ExcessVoters(zones) > 0) ++at_risk;
  }
  return at_risk;
}

size_t HostsWithoutZones(const ClusterMap& map) {
  absl::flat_hash_set<absl::string_view> hosts;
  for (const NodeInfo& node : map.nodes) {
    if (node.state == NodeState::kLeft) continue;
    if (!node.zone.empty()) return 0;
    hosts.insert(node.Host());
  }
  return hosts.size();
}

std::optional<size_t> GroupsAtHostRisk(const ClusterMap& map,
                                       absl::string_view host) {
  if (HostsWithoutZones(map) < 2) return std::nullopt;
  absl::flat_hash_set<raft::NodeId> there;
  for (const NodeInfo& node : map.nodes) {
    if (node.Host() == host) there.insert(node.id);
  }
  return absl::c_count_if(map.groups, [&](const GroupInfo& group) {
    const size_t on_host = absl::c_count_if(
        group.members, [&](raft::NodeId id) { return there.contains(id); });
    return group.state != GroupState::kForming && on_host > 1 &&
           on_host > MostVotersPerZone(group.members.size());
  });
}

std::vector<size_t> InitialOrder(absl::Span<const ServerLine> servers,
                                 size_t group_size) {
  std::vector<size_t> listed(servers.size());
  std::iota(listed.begin(), listed.end(), 0);
  if (servers.empty() || absl::c_any_of(servers, [](const ServerLine& server) {
        return server.zone.empty();
      })) {
    return listed;
  }
  std::vector<size_t> dealt = DealByZone(servers, group_size);
  const bool better = ExcessOfOrder(servers, dealt, group_size) <
                      ExcessOfOrder(servers, listed, group_size);
  return better ? dealt : listed;
}

}  // namespace kv739::kv
