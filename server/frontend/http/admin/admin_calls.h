// Admin calls over HTTP: balancing, moves of slots, namespaces, and the
// consistency check. They are made on behalf of the caller, so the server that
// carries one out checks and logs that caller too.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_ADMIN_CALLS_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_ADMIN_CALLS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "client/admin/cluster_client.h"
#include "server/base/background.h"
#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

class AdminCalls {
 public:
  // `server`: this one, as host:port, which knows who leads the directory.
  AdminCalls(std::string server, ClusterState* state)
      : server_(std::move(server)), state_(state) {}
  ~AdminCalls() { Stop(); }

  // {"state": "on"} or {"state": "paused"}.
  void SetBalancing(const RouteRequest& request, http::Reply reply);
  // /v1/moves/{id}: the move is given up.
  void CancelMove(const RouteRequest& request, http::Reply reply);
  // /v1/namespaces/{name}. They answer when the servers apply the change.
  void AddNamespace(const RouteRequest& request, http::Reply reply);
  void ChangeNamespace(const RouteRequest& request, http::Reply reply);
  void RemoveNamespace(const RouteRequest& request, http::Reply reply);
  void Check(const RouteRequest& request, http::Reply reply);
  // After the state has stopped, which ends what is under way.
  void Stop();

 private:
  static constexpr int kMaxCalls = 16;

  using Call = std::function<http::Response(admin::ClusterClient*,
                                            const std::string* requester)>;
  // On a thread of its own: one after the other.
  void Run(const RouteRequest& request, Call call, http::Reply reply);

  const std::string server_;
  ClusterState* const state_;
  std::atomic<int> calls_{0};  // running or queued
  std::mutex mutex_;           // guards what follows
  std::unique_ptr<server::BackgroundThread> thread_;
  bool stopped_ = false;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_ADMIN_CALLS_H_
