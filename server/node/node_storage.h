// Owns a server's store and write-ahead log, and what watches their disk.
//
// Threads: one starts and stops it; the const functions may be called by any.
#ifndef KV739_SERVER_NODE_NODE_STORAGE_H_
#define KV739_SERVER_NODE_NODE_STORAGE_H_

#include <memory>
#include <utility>
#include <vector>

#include "server/host/host.h"
#include "server/join/storage.h"
#include "server/metrics/condition.h"
#include "server/metrics/resources.h"
#include "server/metrics/sync_monitor.h"
#include "server/node/node_identity.h"
#include "server/os/space_reclaimer.h"
#include "server/wal/wal_thread.h"

namespace kv739::server {

class NodeStorage {
 public:
  // Both outlive it.
  NodeStorage(const NodeConfig& config, NodeIdentity* identity)
      : config_(config), identity_(identity) {}

  // Opens the store and the log, and starts the log's thread.
  absl::Status Start();
  // Sets the parts that concern the disk, and hands over the replicas.
  std::vector<HostedReplica> Equip(HostParts* parts);
  // Reacts to a full disk, and follows a conversion. Called periodically.
  void LookAfter() const;
  // Sets the fields that concern the disk.
  void ReadCondition(Condition* condition) const;

  // Lets writes fail instead of waiting for disk space, so that they end.
  void StopWaiting();
  // Stops the log's thread. The host must have stopped.
  void StopLog() { wal_thread_.reset(); }
  void Flush();

  bool knows_disk() const { return disk_->known(); }
  Resources ReadResources() const { return resources_->Read(); }
  wal::WalStats wal_stats() const { return opened_.wal->stats(); }
  SyncMonitor* syncs() { return &sync_monitor_; }
  SpaceReclaimer* reclaimer() const { return reclaimer_.get(); }

 private:
  void RestartIfOutOfSpace(const absl::Status& status) const;

  const NodeConfig& config_;
  NodeIdentity* const identity_;
  // Each member depends only on those before it.
  SyncMonitor sync_monitor_;
  std::unique_ptr<wal::FileSystem> file_system_;
  std::unique_ptr<kv::SpaceLedger> disk_;
  ServerStorage opened_;
  std::unique_ptr<wal::WalThread> wal_thread_;
  std::unique_ptr<SpaceReclaimer> reclaimer_;
  std::unique_ptr<ResourceMonitor> resources_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_NODE_STORAGE_H_
