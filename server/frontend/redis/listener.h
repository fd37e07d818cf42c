// The port for Redis clients, and the one thread that serves their connections.
// It handles all sockets that are ready, passes their requests to the cluster
// together, and then writes each socket once.
#ifndef KV739_SERVER_FRONTEND_REDIS_LISTENER_H_
#define KV739_SERVER_FRONTEND_REDIS_LISTENER_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/time/time.h"
#include "kv/net/socket.h"
#include "server/frontend/redis/connection.h"
#include "server/net/client_descriptors.h"
#include "server/redis/failover/failover.h"
#include "server/redis/script/script_pool.h"
#include "server/redis/workspace/backend.h"
#include "server/request/batch_inbox.h"
#include "server/request/dispatcher.h"
#include "server/request/redis_counts.h"

namespace kv739::redis {

struct ListenerOptions {
  ConnectionOptions connection;
  EngineOptions engine;
  ScriptLimits scripts;
  bool allow_flush = false;
  uint32_t max_connections = 10'000;
  std::shared_ptr<server::ClientDescriptors> descriptors =
      std::make_shared<server::ClientDescriptors>();
  absl::Duration stop_time = absl::Seconds(10);
  uint16_t port = 0;            // for INFO
  size_t sentinel_sockets = 0;  // the last ones
  Failover::Parts failover;
  std::shared_ptr<server::RedisCounts> counts =
      std::make_shared<server::RedisCounts>();
  std::shared_ptr<server::BatchInbox> batches =
      std::make_shared<server::BatchInbox>();
};

class Listener {
 public:
  // `sockets` are listening and non-blocking. `dispatcher` outlives it.
  static std::unique_ptr<Listener> Start(const server::Dispatcher* dispatcher,
                                         std::vector<Socket> sockets,
                                         const ListenerOptions& options);
  // Answers the commands that have arrived, for at most
  // ListenerOptions::stop_time, and closes all connections.
  virtual ~Listener() = default;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_LISTENER_H_
