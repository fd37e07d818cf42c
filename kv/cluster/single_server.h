// A cluster that begins as one server (`kv739d --single`) and may grow.
#ifndef KV739_KV_CLUSTER_SINGLE_SERVER_H_
#define KV739_KV_CLUSTER_SINGLE_SERVER_H_

#include <cstdint>

#include "raft/types.h"

namespace kv739::kv {

// Where a single server listens, and where clients look for one, by default.
inline constexpr char kSingleHost[] = "localhost";
inline constexpr uint16_t kSinglePort = 50051;

// A single server draws one random number for its own id and the cluster's.
inline bool BeganAsSingle(uint64_t cluster_id, raft::NodeId node) {
  return cluster_id != 0 && node.value() == cluster_id;
}

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_SINGLE_SERVER_H_
