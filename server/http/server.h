// A small HTTP/1.1 server: one thread for all clients, handlers that answer
// when they can.
#ifndef KV739_SERVER_HTTP_SERVER_H_
#define KV739_SERVER_HTTP_SERVER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/auth/access.h"
#include "server/http/limits.h"
#include "server/http/message.h"
#include "server/http/router.h"
#include "server/http/worker.h"
#include "server/net/client_descriptors.h"

namespace kv739::http {

class Server {
 public:
  // `access` says whether there is TLS; who may do what is for handlers.
  // The connections are also counted among `descriptors`, if given.
  explicit Server(
      const Limits& limits,
      std::shared_ptr<const server::Access> access =
          std::make_shared<server::Access>(),
      std::shared_ptr<server::ClientDescriptors> descriptors = nullptr);
  // Takes no more requests, and waits for the answers that are due, for
  // Limits::stop_time at most; those that come later are dropped.
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // For handlers; what it is given runs once Start() has returned OK.
  std::shared_ptr<Worker> worker() const;
  struct Hooks {
    // After each turn, in which all requests that have come are handled.
    std::function<void()> turn_end;
    // For every response, including rejections before any handler.
    std::function<void(int status)> response;
  };
  // Before Start(), these three.
  void SetHooks(Hooks hooks);
  void Route(const std::string& method, const std::string& path,
             Handler handler);
  void SetPathOptions(const std::string& path, const PathOptions& options);
  // Listens on every address of the host that this machine has; "::" stands for
  // IPv4 and IPv6. Port 0 takes any free one, the same for all. Call it once.
  //   INVALID_ARGUMENT  the host is not known
  //   UNAVAILABLE       it cannot be listened on; says why
  absl::Status Start(const std::string& host, uint16_t port) {
    return Start(std::vector<std::string>{host}, port);
  }
  absl::Status Start(const std::vector<std::string>& hosts, uint16_t port);
  uint16_t port() const;
  // From now on, each response tells its client to close the connection, so
  // that a load balancer can move it. Any thread.
  void EndKeepAlive();
  // Ends the connections that are open now, without losing a response: the next
  // one is the last. Streams, long polls and quiet connections end at once. Any
  // thread.
  void SendClientsAway();

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_SERVER_H_
