// Keeps clients away from keys that are being restored or were lost. An empty
// answer would be worse than an error: programs act on "no such key".
#ifndef KV739_SERVER_ADMISSION_CLOSED_KEYS_H_
#define KV739_SERVER_ADMISSION_CLOSED_KEYS_H_

#include <string>

#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"

namespace kv739::server {

// Why the request must wait, or "". It is valid and routed. A scan that runs
// into closed slots is made to end before them.
std::string WhyClosed(const kv::ClusterMap& map, Operation* operation);

}  // namespace kv739::server

#endif  // KV739_SERVER_ADMISSION_CLOSED_KEYS_H_
