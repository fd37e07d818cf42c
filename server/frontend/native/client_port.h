// The connections of lib739kv, and the thread that reads them. It gathers the
// operations that have come in a turn and hands them over together, as RpcLoop
// does for gRPC.
//
// Threads: Accept(), Start(), BeginStop() and SendClientsAway() any; Stop()
// ends the thread.
#ifndef KV739_SERVER_CLIENT_PORT_H_
#define KV739_SERVER_CLIENT_PORT_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "server/base/clock.h"
#include "server/frontend/native/client_connection.h"
#include "server/host/request_handler.h"

namespace kv739::server {

class ClientPort final : public ClientConnection::Owner {
 public:
  struct Options {
    StreamLimits limits;
    uint64_t cluster_id = 0;
    raft::NodeId node;
    std::string address;  // host:port by which clients know the server
    uint64_t process = 0;
    uint64_t generation = 0;  // until Start()
  };

  ClientPort(std::shared_ptr<RpcShared> shared, Clock* clock,
             const Dispatcher* dispatcher, Options options);
  ~ClientPort() override;

  // Nothing was read from it. Greeted at once; operations wait for Start().
  void Accept(Stream stream, SharedPool::Place place);
  void Start(RequestHandler* handler);
  // Connections end when what is under way on them is answered.
  void BeginStop();
  // The connections that are open now end when they are idle.
  void SendClientsAway();
  void Stop();

 private:
  Poller* poller() override { return &poller_; }
  uint64_t now_nanos() const override { return clock_->MonotonicNanos(); }
  const Dispatcher* dispatcher() const override { return dispatcher_; }
  std::string Hello(const v1::ClientHello& client) const override;
  std::string Map(const Caller& caller) const override;
  Dispatcher::Batch* batch() override { return &batch_; }
  void OnEnded(ClientConnection* connection, const absl::Status& why) override;
  void OnUnfinished(ClientConnection* connection, size_t bytes) override;
  void EndTurn();
  void CheckConnections();

  const std::shared_ptr<RpcShared> shared_;
  Clock* const clock_;
  const Dispatcher* const dispatcher_;
  const Options options_;
  Poller poller_;

  // Its thread.
  RequestHandler* handler_ = nullptr;
  bool stopping_ = false;
  Dispatcher::Batch batch_;
  absl::flat_hash_set<std::shared_ptr<ClientConnection>> connections_;
  // Connections that hold a large incomplete frame, the oldest first.
  std::vector<std::pair<ClientConnection*, size_t>> unfinished_;
  uint64_t unfinished_bytes_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CLIENT_PORT_H_
