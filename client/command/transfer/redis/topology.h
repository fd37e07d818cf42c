// Which servers and databases hold the keys of a Redis.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_TOPOLOGY_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_TOPOLOGY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/command/transfer/redis/connection.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::command::transfer::redis {

// Both are empty if the server is not part of a Redis Cluster.
struct Topology {
  std::vector<kv::Address> primaries;
  std::vector<std::string> owners;  // the node ID for each slot
};

// `host` is that of the connection. Fails if a slot has no primary.
absl::StatusOr<Topology> ReadTopology(Connection* connection,
                                      const std::string& host);
// After the scan of a primary: fails if keys may have left it unseen.
absl::Status CheckNoSlotMoved(Connection* primary, const Topology& before);
// Fails if a scan would miss keys: those that a disconnected replica lacks, and
// those of other databases unless the URL names one. Returns notes.
absl::StatusOr<std::vector<std::string>> CheckMissedKeys(
    Connection* connection, const Endpoint& endpoint);

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_TOPOLOGY_H_
