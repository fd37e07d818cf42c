// Finds the server that a caller means by another spelling of its address, such
// as 127.0.0.1:50051 for localhost:50051.
#ifndef KV739_KV_CLUSTER_SERVER_SPELLING_H_
#define KV739_KV_CLUSTER_SERVER_SPELLING_H_

#include <optional>

#include "absl/types/span.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::kv {

// Returns `name` if it is in `known`, or else the only one of `known` that has
// its port and resolves to one of its IP addresses. May block to resolve names.
std::optional<Address> FindSpelling(const Address& name,
                                    absl::Span<const Address> known);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_SERVER_SPELLING_H_
