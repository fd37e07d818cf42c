// cluster.pem has a CA's certificate and key, and its holder may do everything.
// Servers and clients look for it in the same places.
#ifndef KV739_KV_CLUSTER_CLUSTER_PEM_H_
#define KV739_KV_CLUSTER_CLUSTER_PEM_H_

#include <optional>
#include <string>

#include "kv/cluster/cluster_file.h"
#include "kv/cluster/find_cluster.h"

namespace kv739::kv {

inline constexpr char kClusterPem[] = "cluster.pem";

struct FoundPem {
  std::string path;
  // One of the user or the host may belong to another cluster.
  bool beside_file = false;
};

// Looks beside `cluster_file`, if that names a file, then in ~/.config/kv739
// and /etc/kv739. A file that this user can read goes before others.
std::optional<FoundPem> FindClusterPem(const std::string& cluster_file,
                                       const GetEnv& env);

// Whether the host has only loopback addresses. May ask the resolver and block.
bool IsOnLoopback(const std::string& host);
// The first server for which that does not hold, or null.
const ServerLine* FindServerBeyondLoopback(const ClusterFile& cluster);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_CLUSTER_PEM_H_
