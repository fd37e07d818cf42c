// The table of all routes, and the state that their handlers share.
#ifndef KV739_SERVER_FRONTEND_HTTP_ROUTES_H_
#define KV739_SERVER_FRONTEND_HTTP_ROUTES_H_

#include <memory>
#include <vector>

#include "server/frontend/http/admin/admin_calls.h"
#include "server/frontend/http/admin/cluster_history.h"
#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/compat/older_routes.h"
#include "server/frontend/http/gateway.h"
#include "server/frontend/http/guard.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/route.h"
#include "server/http/worker.h"

namespace kv739::http_frontend {

struct Services {
  Services(const GatewayOptions& options, GatewayParts server_parts);

  // The requests of one turn of the HTTP server travel together.
  KeyClient ClientFor(const http::Request& request) const {
    parts.dispatcher->Hold(true);
    return {parts.dispatcher, request};
  }

  const GatewayParts parts;
  const Guard guard;
  ClusterState state;
  ClusterHistory history;
  AdminCalls admin_calls;
  AdminCalls checks;  // they take long, and must not delay the other calls
  const OlderRoutes older;
};

// For the HTTP server that has `worker`. `services` outlives the routes.
std::vector<Route> ApiRoutes(Services* services,
                             const std::weak_ptr<http::Worker>& worker);
// The console's files, which /openapi.json does not describe.
std::vector<Route> ConsoleRoutes();

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ROUTES_H_
