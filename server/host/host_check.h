// What a node says to a request before any group sees it.
#ifndef KV739_SERVER_HOST_CHECK_H_
#define KV739_SERVER_HOST_CHECK_H_

#include <optional>

#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"
#include "server/host/host.h"
#include "server/host/local_slots.h"
#include "server/membership/peer_levels.h"

namespace kv739::server {

// Validates the operation and sets its group, or returns the rejection.
std::optional<kv::Result> CheckOperation(const HostOptions& options,
                                         const kv::ClusterMap& map,
                                         const LocalSlots& slots,
                                         const PeerLevels& levels,
                                         Operation& operation);

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_CHECK_H_
