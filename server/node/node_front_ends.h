// Owns the ports of a server for HTTP, metrics and Redis, and the thread that
// sends clients away while the server cannot serve.
//
// Threads: one starts and stops it.
#ifndef KV739_SERVER_NODE_NODE_FRONT_ENDS_H_
#define KV739_SERVER_NODE_NODE_FRONT_ENDS_H_

#include <memory>
#include <string>
#include <vector>

#include "server/frontend/http/gateway.h"
#include "server/frontend/redis/setup.h"
#include "server/http/server.h"
#include "server/metrics/metrics.h"
#include "server/metrics/serving_monitor.h"
#include "server/net/poller.h"
#include "server/node/node_replication.h"

namespace kv739::server {

class NodeFrontEnds {
 public:
  // All outlive it.
  NodeFrontEnds(const NodeConfig& config, NodeIdentity* identity,
                NodeStorage* storage, NodeReplication* replication);

  // The host must be running.
  absl::Status Start();
  void LogListening() const;
  // Logs how clients reach this server.
  void LogConsole() const;

  // The steps of a stop, in order. They need no complete start.
  void EndKeepAlive();
  void StopRedis() { redis_.reset(); }
  void StopHttp();
  void StopMetrics() { metrics_.reset(); }

 private:
  void MakeGateway();
  absl::Status StartMetrics();
  void StartHttp();
  absl::Status StartRedis();
  void TickMonitor();
  void CheckConnections();
  std::vector<PeerConnectionStats> PeerStats() const;
  // Where a client in this process reaches this server.
  std::string AddressFromHere() const;

  const NodeConfig& config_;
  const Settings& settings_;
  NodeIdentity* const identity_;
  NodeStorage* const storage_;
  NodeReplication* const replication_;
  const kv::NodeInfo& self_;
  const MapHolder& maps_;
  const Credentials& credentials_;
  RpcServer* const rpc_;
  Host* const host_;

  const std::shared_ptr<RedisCounts> redis_counts_ =
      std::make_shared<RedisCounts>();
  ServingMonitor monitor_;
  std::unique_ptr<http_frontend::Gateway> gateway_;
  std::unique_ptr<MetricsServer> metrics_;
  std::unique_ptr<http::Server> http_;      // null: its port was not to be had
  std::unique_ptr<redis::FrontEnd> redis_;  // null: off
  Poller monitor_thread_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_NODE_FRONT_ENDS_H_
