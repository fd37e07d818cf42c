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

#include "absl/time/time.h"
#include "server/auth/access.h"
#include "server/http/limits.h"
#include "server/http/memory_budget.h"
#include "server/http/router.h"
#include "server/http/worker.h"
#include "server/net/poller.h"

namespace kv739::http {

// All must stay valid until the connection is closed.
struct ConnectionParts {
  server::Poller* poller = nullptr;  // runs on the worker's thread
  std::shared_ptr<Worker> worker;
  const Router* router = nullptr;
  const Limits* limits = nullptr;
  // Shared by all connections of a server.
  std::shared_ptr<MemoryBudget> request_memory;
  std::shared_ptr<MemoryBudget> response_memory;
  std::shared_ptr<const server::Access> access =
      std::make_shared<server::Access>();
  std::function<void(int status)> on_response;  // may be empty
  // How many connections of the server are followers.
  std::shared_ptr<size_t> followers = std::make_shared<size_t>(0);
  // Once it is set, each response ends its connection.
  std::shared_ptr<std::atomic<bool>> draining =
      std::make_shared<std::atomic<bool>>();
};

class Connection {
 public:
  enum class State {
    kIdle,       // between requests
    kReceiving,  // part of a request is there
    kAnswering,  // waits for a handler or a producer
    kSending,
    kLeaving,  // all is said; the client has not ended its side
    kClosed,
  };

  // `socket` is connected and non-blocking.
  static std::shared_ptr<Connection> Make(Socket socket, ConnectionParts parts);
  virtual ~Connection() = default;

  // `on_closed` is called once, at the end.
  virtual void Start(std::function<void(Connection*)> on_closed) = 0;
  // Sends an answer that no request asked for, and leaves. Instead of Start().
  virtual void Refuse(Response response,
                      std::function<void(Connection*)> on_closed) = 0;
  virtual void Close() = 0;
  // Closes at once if no answer is due, and else behind it.
  virtual void Finish() = 0;
  // As Server::SendClientsAway().
  virtual void SendAway() = 0;
  virtual State state() const = 0;
  // Its latest response has a Producer. It stays a follower between long polls.
  virtual bool is_follower() const = 0;
  virtual absl::Duration in_state() const = 0;  // since when
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_CONNECTION_H_
