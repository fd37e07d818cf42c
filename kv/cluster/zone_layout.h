// Zones are failure domains. A group survives the loss of a zone if a majority
// of its voters is in other zones. Servers without a zone count as one zone.
// Pure functions.
#ifndef KV739_KV_CLUSTER_ZONE_LAYOUT_H_
#define KV739_KV_CLUSTER_ZONE_LAYOUT_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::kv {

// The most voters that one zone may have of a group of this size.
inline size_t MostVotersPerZone(size_t voters) {
  return voters == 0 ? 0 : (voters - 1) / 2;
}

// How many voters are above that limit, given the zone of each. 0 if the group
// survives the loss of any one zone.
size_t ExcessVoters(absl::Span<const absl::string_view> zones);

// Empty also for an unknown node.
absl::string_view ZoneOf(absl::Span<const NodeInfo> nodes, raft::NodeId id);

// How many of `voters` are in the zone of `candidate`. Where a group gets
// another voter, the candidate with the fewest is best. One without a zone
// could be anywhere, so all voters count for it, and those of its host twice.
size_t VotersInSameZone(absl::Span<const NodeInfo> nodes,
                        absl::Span<const raft::NodeId> voters,
                        raft::NodeId candidate);

// The groups that have excess voters in a zone; none if no server has a zone.
std::optional<size_t> GroupsAtZoneRisk(const ClusterMap& map);

// The hosts that are the failure domains: 0 if any server has a zone.
size_t HostsWithoutZones(const ClusterMap& map);

// The groups that have several voters on `host`, and no majority without them.
// None if there are zones, or no other host.
std::optional<size_t> GroupsAtHostRisk(const ClusterMap& map,
                                       absl::string_view host);

// The positions of `servers`, ordered so that consecutive runs of `group_size`
// form the initial groups and the rest are spares. This is the order of the
// file, unless all servers have zones and another order has fewer excess
// voters. The result is part of the cluster id, so it must never change.
std::vector<size_t> InitialOrder(absl::Span<const ServerLine> servers,
                                 size_t group_size);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_ZONE_LAYOUT_H_
