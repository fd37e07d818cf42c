// What operators do over HTTP: balancing and moves of slots.
#ifndef KV739_SERVER_GATEWAY_STEERING_H_
#define KV739_SERVER_GATEWAY_STEERING_H_

#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "client/command/report/cluster_client.h"
#include "server/base/background.h"
#include "server/gateway/cluster_state.h"
#include "server/http/message.h"

namespace kv739::gateway {

class Steering {
 public:
  // What server::Access::PassOn() says of the caller.
  using Asker = std::shared_ptr<const std::string>;

  // `server`: this one, as host:port, which knows who leads the directory.
  Steering(std::string server, ClusterState* state)
      : server_(std::move(server)), state_(state) {}
  ~Steering() { Stop(); }

  // {"state": "on"} or {"state": "paused"}.
  void SetBalancing(const http::Request& request, const Asker& asker,
                    http::Reply reply);
  // /v1/moves/{id}: the move is given up.
  void CancelMove(const http::Request& request, const Asker& asker,
                  http::Reply reply);
  // After the state has stopped, which ends what is under way.
  void Stop();

 private:
  using Change = std::function<absl::Status(command::ClusterClient*)>;
  // On a thread of its own: one after the other.
  void Run(Change change, http::Reply reply);

  const std::string server_;
  ClusterState* const state_;
  std::mutex mutex_;  // guards what follows
  std::unique_ptr<server::BackgroundThread> thread_;
  bool stopped_ = false;
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_STEERING_H_
