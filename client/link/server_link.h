// One server as a client sees it: a connection that carries frames
// (docs/internals/client_protocol.md), opened at the first need and again after
// it broke.
//
// Threads: any. At most one message is being sent at a time: who finds the
// connection idle sends, who does not leaves a note. One thread at a time takes
// what has come. `mutex_` guards flags alone, and is not held while bytes are
// built, sent or received.
//
// Each thread that uses a connection holds a shared pointer to it, and so does
// the link until the connection is closed. The owner hears of its end when the
// last pointer goes, so nothing can be taken for a connection whose end was
// already told. No pointer may therefore be dropped while `mutex_` is held.
#ifndef KV739_CLIENT_LINK_SERVER_LINK_H_
#define KV739_CLIENT_LINK_SERVER_LINK_H_

#include <memory>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "client/engine/engine.h"
#include "client/link/link.h"
#include "client/link/rejection.h"
#include "client/link/socket_loop.h"
#include "kv/cluster/cluster_map.h"
#include "kv/net/address_resolver.h"
#include "kv/net/frame.h"
#include "kv/net/tls.h"

namespace kv739::client {

class ServerLink final : public Link, private SocketLoop::Watcher {
 public:
  // Who the client is, and how it makes sure of the servers.
  struct Security {
    std::shared_ptr<TlsContext> tls;  // null: no TLS
    // Servers without it will do, too.
    bool prefer = false;
    std::string token;       // "": none
    bool uncounted = false;  // see kv739.v1.ClientHello
  };

  // All outlive it.
  ServerLink(NodeIndex node, std::string address, Owner* owner,
             SocketLoop* loop, AddressResolver* resolver,
             const Security* security);
  // Nothing may be open.
  ~ServerLink() override;

  void Pump() override { Pump(true); }
  void ConnectAhead() override;
  void Tick(Instant now) override;
  void AskMap(Instant now) override;
  void CloseIfUnused() override { CloseQuietly(/*only_if_unused=*/true); }
  void Disconnect() override { CloseQuietly(/*only_if_unused=*/false); }
  void Reconnect() override;
  void Stop() override;
  bool IsOpen() override;

 private:
  struct Connection;
  struct Arrived;
  using ConnectionPtr = std::shared_ptr<Connection>;
  // The state of a connection only moves down this list.
  enum State : uint8_t {
    kResolving,
    kPaused,  // The server's health forbids an attempt; the next tick says so.
    kConnecting,
    kSecuring,
    kGreeting,
    kOpen,
    kDraining,  // It sends nothing more, and waits for its answers.
    kClosed,
  };

  void Pump(bool hold);
  // Sends what is waiting; true when there may be more.
  bool SendBatch(Connection* connection, bool ask_map);
  // Acts on the connection's deadline, and on reloaded TLS files.
  void CheckDeadline(Connection* connection, Instant now);

  ConnectionPtr NewConnection() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the connection unless it is closed.
  ConnectionPtr Current() ABSL_LOCKS_EXCLUDED(mutex_);
  void Connect(const ConnectionPtr& connection);
  void Dial(Connection* connection, AddressResolver::Addresses addresses);
  void OnConnected(Connection* connection);
  // Does the next step of the TLS handshake, and greets after the last.
  void Secure(Connection* connection);
  void Greet(Connection* connection);

  void OnReady() override;
  static Arrived Read(Connection* connection);
  static absl::Status TakeFrames(Connection* connection, Arrived* arrived);
  static absl::Status OnFrame(Connection* connection, const Frame& frame,
                              Arrived* arrived);
  void Tell(Connection* connection, Arrived arrived);
  // Sends more of what the socket did not take.
  void SendRest(Connection* connection);
  // False when the socket has not taken all.
  bool Send(Connection* connection, FrameType type, uint8_t flags = 0);

  // Closes the connection, which the caller holds. `failure` counts only
  // between the TCP connection and the hello; otherwise the state implies it.
  void Close(Connection* connection, absl::string_view why,
             LinkFailure failure = LinkFailure::kDropped);
  void CloseAsRejected(Connection* connection, Rejected what,
                       absl::string_view reason);
  void CloseQuietly(bool only_if_unused);
  // What the server has rejected, judging by what `connection` has presented.
  Rejected RejectedByServer(const Connection& connection) const;
  // Runs when the last pointer to the connection has gone.
  void OnEnded(std::unique_ptr<Connection> ended);

  const NodeIndex node_;
  const std::string address_;
  Owner* const owner_;
  SocketLoop* const loop_;
  AddressResolver* const resolver_;
  const Security* const security_;

  std::mutex mutex_;
  // Lasts until a closed connection has ended, so that there is never a second.
  bool has_connection_ ABSL_GUARDED_BY(mutex_) = false;
  ConnectionPtr connection_ ABSL_GUARDED_BY(mutex_);  // null once it is closed
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  // Where TLS is preferred: how it is tried next.
  bool with_tls_ ABSL_GUARDED_BY(mutex_);
  // The IP address of a connection that was useless. It is tried last, once.
  std::string avoided_ ABSL_GUARDED_BY(mutex_);
  bool asks_map_ ABSL_GUARDED_BY(mutex_) = false;    // in the next message
  Instant map_by_ ABSL_GUARDED_BY(mutex_) = kNever;  // when the map is due
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_SERVER_LINK_H_
