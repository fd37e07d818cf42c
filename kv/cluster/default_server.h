// The server that a client uses when nothing names a cluster.
#ifndef KV739_KV_CLUSTER_DEFAULT_SERVER_H_
#define KV739_KV_CLUSTER_DEFAULT_SERVER_H_

#include <string>

#include "absl/status/statusor.h"
#include "kv/cluster/find_cluster.h"

namespace kv739::kv {

// FindCluster(), or else localhost:50051 if something accepts connections
// there, or else the other servers that its supervisor runs. Only the first if
// $KV739_NO_DEFAULT_SERVER is set. Waits for at most 2.5 s. NOT_FOUND says how
// to start a server.
absl::StatusOr<std::string> FindClusterOrDefault(const std::string& given,
                                                 const GetEnv& env);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_DEFAULT_SERVER_H_
