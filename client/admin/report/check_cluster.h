// Has the leaders of a cluster compare the replicas of their groups.
#ifndef KV739_CLIENT_ADMIN_REPORT_CHECK_CLUSTER_H_
#define KV739_CLIENT_ADMIN_REPORT_CHECK_CLUSTER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/admin/cluster_client.h"
#include "client/admin/report/check_view.h"

namespace kv739::admin {

// Blocks for `timeout`, and `per_gib` more for each GiB of the fullest server.
// Of one group, or of all; a group that could not be compared says why, or is
// checked again if its leader changes. `requester`: for whom a server asks.
//   UNAVAILABLE  no server knows the cluster map
//   NOT_FOUND    there is no such group; names those that there are
absl::StatusOr<CheckView> CheckCluster(ClusterClient* client,
                                       std::optional<uint64_t> group,
                                       absl::Duration timeout,
                                       const std::string* requester = nullptr,
                                       absl::Duration per_gib = {});

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_CHECK_CLUSTER_H_
