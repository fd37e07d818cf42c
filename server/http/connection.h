// One client's connection: reads requests, has them handled one after the other
// and sends the answers, within the limits. An exception, of the parser or of a
// handler, closes this connection only.
//
// Threads: the poller's.
#ifndef KV739_SERVER_HTTP_CONNECTION_H_
#define KV739_SERVER_HTTP_CONNECTION_H_

#include <atomic>
#include <functional>
#include <memory>

#include "server/auth/access.h"
#include "server/http/limits.h"
#include "server/http/memory_budget.h"
#include "server/http/router.h"
#include "server/http/worker.h"
#include "server/net/client_descriptors.h"
#include "server/net/poller.h"
#include "server/net/shared_pool.h"

namespace kv739::http {

// What the connections of a server share.
struct Pools {
  Pools(const Limits& limits, const server::Access* access);

  std::shared_ptr<server::SharedPool> connections;
  // Those whose latest response has a Producer, also between long polls.
  std::shared_ptr<server::SharedPool> followers;
  std::shared_ptr<server::ClientDescriptors> descriptors;  // may be null
};

// All must stay valid until the connection is closed.
struct ConnectionParts {
  server::Poller* poller = nullptr;  // runs on the worker's thread
  std::shared_ptr<Worker> worker;
  const Router* router = nullptr;
  const Limits* limits = nullptr;
  const Pools* pools = nullptr;
  // Shared by all connections of a server.
  std::shared_ptr<MemoryBudget> request_memory;
  std::shared_ptr<MemoryBudget> response_memory;
  std::shared_ptr<const server::Access> access =
      std::make_shared<server::Access>();
  std::function<void(int status)> on_response;  // may be empty
  // Once it is set, each response ends its connection.
  std::shared_ptr<std::atomic<bool>> draining =
      std::make_shared<std::atomic<bool>>();
};

class Connection {
 public:
  // `socket` is connected and non-blocking.
  static std::shared_ptr<Connection> Make(Socket socket, ConnectionParts parts);
  virtual ~Connection() = default;

  // `on_closed` is called once, at the end.
  virtual void Start(std::function<void(Connection*)> on_closed) = 0;
  virtual void Close() = 0;
  // Closes at once if no answer is due, and else behind it.
  virtual void Finish() = 0;
  // As Server::SendClientsAway().
  virtual void SendAway() = 0;
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_CONNECTION_H_
