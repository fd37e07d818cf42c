// Finds the group of a request.
#ifndef KV739_SERVER_HOST_ROUTING_H_
#define KV739_SERVER_HOST_ROUTING_H_

#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"
#include "server/host/local_slots.h"

namespace kv739::server {

// Sets the group of a valid operation.
void RouteOperation(const kv::ClusterMap& map, const LocalSlots& slots,
                    Operation& operation);

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_ROUTING_H_
