// Reads the cluster map of proto/kv739/v1. Bad input from a server gives an
// error value, never a crash.
#ifndef KV739_CLIENT_LINK_WIRE_H_
#define KV739_CLIENT_LINK_WIRE_H_

#include <memory>

#include "kv/cluster/cluster_map.h"
#include "kv739/v1/cluster.pb.h"

namespace kv739::client {

// nullptr when the message is no whole map.
std::unique_ptr<kv::ClusterMap> ReadMap(const v1::GetMapResponse& message);

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_WIRE_H_
