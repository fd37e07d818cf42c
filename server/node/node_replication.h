// Owns what makes a server a member of its groups: the host that runs the
// replicas, the port for peers and lib739kv, and the threads that save and seek
// cluster maps. node_port.cc has the functions that set up the port.
//
// Threads: one starts and stops it; the const functions may be called by any.
#ifndef KV739_SERVER_NODE_NODE_REPLICATION_H_
#define KV739_SERVER_NODE_NODE_REPLICATION_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "server/auth/token_expiry.h"
#include "server/base/device_random.h"
#include "server/base/notification.h"
#include "server/frontend/rpc_server.h"
#include "server/host/client_sockets.h"
#include "server/host/host.h"
#include "server/join/address_keeper.h"
#include "server/log/slow_log.h"
#include "server/membership/map_file.h"
#include "server/membership/map_seeker.h"
#include "server/membership/peer_watch.h"
#include "server/metrics/readiness.h"
#include "server/net/poller.h"
#include "server/node/node_storage.h"
#include "server/request/batch_inbox.h"
#include "server/request/embedded_client.h"
#include "server/rpc/history.h"
#include "server/rpc/snapshot_fetcher.h"

namespace kv739::server {

class NodeReplication {
 public:
  // All outlive it. `stop` is notified when the server is to stop.
  NodeReplication(const NodeConfig& config, NodeIdentity* identity,
                  NodeStorage* storage, Notification* stop);

  // The steps of a start, in order. The storage starts before StartHost().
  absl::Status Listen();
  void KeepMaps();
  absl::Status StartHost();
  void Serve();
  // A single server depends on no other, so its start ends when it is usable.
  absl::Status AwaitSingle();

  // The steps of a stop, in order. Only HandOver() needs a complete start.
  void HandOver();
  void StopSeekingMaps() {
    mover_.reset();
    seeker_.reset();
  }
  void StopHost(absl::Duration drain);
  void StopBackground();
  void SaveMap() { map_saver_->Save(); }

  RpcServer* rpc() const { return rpc_.get(); }
  Host* host() const { return host_.get(); }
  const std::shared_ptr<BatchInbox>& redis_batches() const {
    return redis_batches_;
  }
  // The newest notice of each peer, of those that came since the last call.
  std::map<raft::NodeId, std::string> TakeNotices() {
    const std::lock_guard lock(notices_mutex_);
    return std::exchange(notices_, {});
  }
  const ReadinessSources& readiness_sources() const {
    return readiness_sources_;
  }
  ReadinessMonitor* readiness() { return &readiness_; }
  Condition ReadCondition() const;

 private:
  AdminService::Rules MakeAdminRules();
  NodeService::Rules MakeNodeRules();
  ReadinessSources MakeReadinessSources();
  // Saves the feature level before anything of that level is stored here.
  void KeepLevel();
  void ApplyRevocations() const;
  void ReportOwnFiles(const kv::ClusterMap& map);
  // The periodic work of the background thread.
  void LookAfter();
  void RecordHistory();
  void HintPeerAddresses() const;
  // Repeats itself until the map has this server's new address.
  void AnnounceOwnMove(Poller* mover);
  const std::string& OwnHost() const {
    return config_.machine.empty() ? self_.address.host : config_.machine;
  }

  const NodeConfig& config_;
  const Settings& settings_;
  NodeIdentity* const identity_;
  NodeStorage* const storage_;
  Notification* const stop_;
  const kv::NodeInfo& self_;
  MapHolder& maps_;
  DataDirectory* const directory_;
  const Credentials& credentials_;

  std::atomic<uint32_t> kept_level_{0};
  std::atomic<bool> vouched_deleted_{false};
  const ReadinessSources readiness_sources_ = MakeReadinessSources();
  ReadinessMonitor readiness_;
  DeviceRandom random_;
  const uint64_t process_ = random_.Next() | 1;
  const std::shared_ptr<Strangers> strangers_ = std::make_shared<Strangers>();
  const std::shared_ptr<SlowLog> slow_log_ =
      std::make_shared<SlowLog>(settings_.log_slow_request_ms, Clock::Real());
  const std::shared_ptr<BatchInbox> redis_batches_ =
      std::make_shared<BatchInbox>();
  std::mutex notices_mutex_;
  std::map<raft::NodeId, std::string> notices_;
  // Of the background thread.
  TokenExpiryLog token_log_;
  PeerWatch peer_watch_;
  MapHolder::Map logged_map_;
  std::shared_ptr<History> history_;

  // The members are destroyed from the last to the first, after they have
  // stopped.
  std::unique_ptr<AddressKeeper> address_keeper_;
  ClientSockets client_sockets_;
  // Answers of the host may still go to it.
  std::unique_ptr<EmbeddedClient> forwarder_;
  std::unique_ptr<RpcServer> rpc_;
  std::unique_ptr<BackgroundThread> background_;
  std::unique_ptr<MapSaver> map_saver_;
  std::unique_ptr<BackgroundThread> size_background_;
  std::unique_ptr<BackgroundThread> disk_background_;
  std::unique_ptr<BackgroundThread> flush_background_;
  std::unique_ptr<BackgroundThread> readers_;
  std::unique_ptr<BackgroundThread> fetchers_;
  std::unique_ptr<Host> host_;
  std::unique_ptr<GrpcSnapshotFetcher> fetcher_;
  std::unique_ptr<MapSeeker> seeker_;
  std::unique_ptr<Poller> mover_;  // null unless the server has a new address
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_NODE_REPLICATION_H_
