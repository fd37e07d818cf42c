// Spreads voters over zones (kv/cluster/zone_layout.h): chooses the servers of
// a new group, and finds servers that should trade their places. Pure.
#ifndef KV739_SERVER_MEMBERSHIP_ZONE_SPREAD_H_
#define KV739_SERVER_MEMBERSHIP_ZONE_SPREAD_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"

namespace kv739::server {

bool SurvivesAnyZone(const kv::ClusterMap& map,
                     const std::vector<raft::NodeId>& voters);

// Fills `chosen` up to the group size with those of `spares` that `fits`
// accepts, so that the failure of a zone, and then of a host, takes as few as
// possible. Earlier ones are preferred. The result is sorted.
std::vector<raft::NodeId> ChooseNewGroup(
    const kv::ClusterMap& map, std::vector<raft::NodeId> spares,
    std::vector<raft::NodeId> chosen = {},
    const std::function<bool(raft::NodeId)>& fits = {});

// Whether hosts take the place of zones in PlanExchange(). With two hosts, no
// layout survives the loss of either.
bool SpreadsOverHosts(const kv::ClusterMap& map);

// For the status; empty if every group survives the loss of `host`.
std::string HostRiskNotice(const kv::ClusterMap& map, const std::string& host);

// The next exchange that `fits` accepts. Only reachable servers take part whose
// groups are all serving, unchanged and completely reachable.
//
// An exchange lowers the total excess, or takes a spare into one group without
// raising it, to free a server that then lowers it. So the exchanges end.
//
// None while only some voters have a zone: zones are being introduced then.
std::optional<kv::ExchangeNodes> PlanExchange(
    const kv::ClusterMap& map, absl::FunctionRef<bool(raft::NodeId)> is_there,
    absl::FunctionRef<bool(const kv::ExchangeNodes&)> fits);

// Four voters need four zones, but three or five need only three. Returns a
// fifth voter for a group of four if the group size is 5, or else the removal
// of one, if the group then survives the loss of any zone and does not now.
std::optional<kv::SetTarget> PlanOddSize(
    const kv::ClusterMap& map, absl::FunctionRef<bool(raft::NodeId)> is_there);

// NOT_FOUND, with the zones that exist, unless `zone` is empty or an active
// server is in it; or what the directory would say.
absl::StatusOr<kv::DirectoryChange> PlanLeaderZone(const kv::ClusterMap& map,
                                                   const std::string& zone);

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_ZONE_SPREAD_H_
