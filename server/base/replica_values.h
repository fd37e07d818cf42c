// Reads of a server's own replicas that pass by their loops.
#ifndef KV739_SERVER_BASE_REPLICA_VALUES_H_
#define KV739_SERVER_BASE_REPLICA_VALUES_H_

#include <functional>
#include <optional>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/read/state_reader.h"

namespace kv739::server {

struct ReplicaKey {
  absl::string_view key;
  bool only_version = false;  // the rest of its value may be left out
};

// The values up to the first key that could not be read. None if the server has
// no replica, if a snapshot has replaced its state meanwhile, or if a large
// transaction was open before any of the keys was read.
using ReplicaValues = std::optional<std::vector<kv::Value>>;

// Reads keys of one slot in their order, on any thread. It checks no
// permission, expiry or intent, and the replica may be far behind. Without
// `may_wait` it reads only what is cached.
using ReplicaReader = std::function<ReplicaValues(
    absl::Span<const ReplicaKey> keys, bool may_wait)>;

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_REPLICA_VALUES_H_
