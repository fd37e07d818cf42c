// What a node says to a request before any group sees it.
#ifndef KV739_SERVER_HOST_CHECK_H_
#define KV739_SERVER_HOST_CHECK_H_

#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"
#include "server/host/host.h"
#include "server/host/local_slots.h"

namespace kv739::server {

// True when the limits are kept; the operation then knows its group. Else the
// refusal has its code and message.
bool CheckOperation(const HostOptions& options, const kv::ClusterMap& map,
                    const LocalSlots& slots, Operation& operation,
                    Reply* refusal);

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_CHECK_H_
