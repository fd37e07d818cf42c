// Opens the store and the WAL of a data directory. A corrupt store is
// quarantined with its WAL, and the server starts with vacant replicas.
#ifndef KV739_SERVER_JOIN_STORAGE_H_
#define KV739_SERVER_JOIN_STORAGE_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/store/engine.h"
#include "server/config/settings.h"
#include "server/join/data_directory.h"
#include "server/replica/replica_options.h"
#include "server/wal/wal.h"

namespace kv739::server {

struct StorageParts {
  const Settings& settings;
  uint64_t memory_bytes;
  DataDirectory* directory;
  wal::FileSystem* file_system;  // outlives the WAL
  const kv::ClusterMap& first;   // has the replicas of a new data directory
  raft::NodeId self;
  // No other server has the data: a corrupt store is an error and stays.
  bool only_copy = false;
  kv::SpaceLedger* space = kv::SpaceLedger::Unlimited();
};

struct ServerStorage {
  std::unique_ptr<kv::Engine> engine;
  std::unique_ptr<wal::Wal> wal;
  std::vector<HostedReplica> replicas;
};

absl::StatusOr<ServerStorage> OpenServerStorage(const StorageParts& parts);

// If the store has stopped because it is corrupt, restarts the process, which
// then quarantines it. With `only_copy`, the process ends instead.
void EndDamagedStore(kv::Engine* engine, DataDirectory* directory,
                     bool only_copy);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_STORAGE_H_
