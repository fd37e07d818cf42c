// HTTP for keys and for the state of the cluster: docs/guides/http.md.
//
// It parses requests for the dispatcher and prints their results.
#ifndef KV739_SERVER_GATEWAY_GATEWAY_H_
#define KV739_SERVER_GATEWAY_GATEWAY_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "kv/cluster/find_security.h"
#include "server/auth/access.h"
#include "server/frontend/http/health.h"
#include "server/http/message.h"
#include "server/http/server.h"
#include "server/request/dispatcher.h"

namespace kv739::http_frontend {

struct GatewayOptions {
  // host:port at which the admin routes reach this server.
  std::string server;
  kv::ClientSecurity security;     // with which it reaches the servers
  std::vector<std::string> names;  // further ones that HTTP may call us by
};

// All stay valid until the HTTP servers with the routes are gone.
struct GatewayParts {
  std::shared_ptr<const server::Access> access =
      std::make_shared<server::Access>();
  const server::Dispatcher* dispatcher = nullptr;
  std::function<std::shared_ptr<const kv::ClusterMap>()> map;
  // Whether it is this server or connected to it; any thread.
  std::function<bool(raft::NodeId)> is_up;
  server::ReadinessSources health;
};

struct Services;

class Gateway {
 public:
  Gateway(const GatewayOptions& options, GatewayParts parts);
  // After the HTTP servers that have the routes.
  ~Gateway();
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Before Start() of `server`.
  void AddRoutes(http::Server* server) const;
  // The same for only /livez, /readyz and /primaryz.
  void AddProbes(http::Server* server) const;
  // Ends the admin requests that wait, and rejects later ones.
  void Stop();

 private:
  const std::unique_ptr<Services> services_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_GATEWAY_H_
