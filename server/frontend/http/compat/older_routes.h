// The routes of before /v1, with the answers that their clients know:
// /api/kv/{key}, /api/kv/workers, /api/kv/worker/{id}, /get, /set, /delete.
#ifndef KV739_SERVER_FRONTEND_HTTP_COMPAT_OLDER_ROUTES_H_
#define KV739_SERVER_FRONTEND_HTTP_COMPAT_OLDER_ROUTES_H_

#include <functional>
#include <memory>

#include "kv/cluster/cluster_map.h"
#include "server/frontend/http/compat/workers.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

class OlderRoutes {
 public:
  using Map = std::shared_ptr<const kv::ClusterMap>;
  using ClientFor = std::function<KeyClient(const http::Request&)>;

  // `map` gives the newest one; all outlive the replies.
  OlderRoutes(ClientFor client_for, std::function<Map()> map, IsUp is_up)
      : client_for_(std::move(client_for)),
        map_(std::move(map)),
        is_up_(std::move(is_up)) {}

  // "Value: ... (Source: w1)"
  void GetText(const RouteRequest& request, http::Reply reply) const;
  // "Stored successfully. {Synchronous Replicas: [w1, w2]}, {Asynchronous
  // Replica: w3}"
  void PutText(const RouteRequest& request, http::Reply reply) const;
  void DeleteText(const RouteRequest& request, http::Reply reply) const;
  void Workers(const RouteRequest& request, http::Reply reply) const;
  void WorkerKeys(const RouteRequest& request, http::Reply reply) const;

  // {"key", "value", "version", "version_string"}
  void Get(const RouteRequest& request, http::Reply reply) const;
  void Set(const RouteRequest& request, http::Reply reply) const;
  // {"existed"}
  void Delete(const RouteRequest& request, http::Reply reply) const;

 private:
  const ClientFor client_for_;
  const std::function<Map()> map_;
  const IsUp is_up_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_COMPAT_OLDER_ROUTES_H_
