// One server as a client sees it: a connection that carries frames
// (docs/internals/client_protocol.md), opened at the first need and again after
// it broke. A server that is too old for them answers as gRPC does; it is
// talked to by gRPC until that stream breaks, and then frames are tried again.
//
// Threads: any. At most one message is being sent at a time: who finds the
// connection idle sends, who does not leaves a note. One thread at a time takes
// what has come. `mutex_` guards flags alone, and is not held while bytes are
// built, sent or received.
//
// A connection ends when no thread is inside it any more; only then the owner
// hears OnBroken(), so nothing can be taken for a connection whose end was
// already told. It also hears OnBroken() while a slow TLS handshake continues,
// on which nothing has been sent.
#ifndef KV739_CLIENT_LINK_SERVER_LINK_H_
#define KV739_CLIENT_LINK_SERVER_LINK_H_

#include <memory>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "client/engine.h"
#include "client/link/link.h"
#include "client/link/rejection.h"
#include "client/link/socket_loop.h"
#include "client/node_stream.h"
#include "kv/cluster/cluster_map.h"
#include "kv/net/address_resolver.h"
#include "kv/net/frame.h"
#include "kv/net/tls.h"

namespace kv739::client {

class GrpcMapCall;

class ServerLink final : public Link, private SocketLoop::Watcher {
 public:
  // Who the client is, and how it makes sure of the servers.
  struct Security {
    std::shared_ptr<TlsContext> tls;  // null: no TLS
    // Servers without it will do, too.
    bool prefer = false;
    std::string token;  // "": none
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
  void Stop() override;
  bool IsOpen() override;
  bool InHandshake(bool or_spare) override;

 private:
  struct Connection;
  struct Arrived;

  void Pump(bool hold);
  // True: `writing` is the caller's.
  bool MaySend(Connection* connection, bool hold, size_t waiting)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Sends what is waiting; true when there may be more.
  bool SendBatch(Connection* connection);

  // Reconnects after the TLS files have been reloaded.
  void ReplaceIfOutdated(Instant now);

  void Connect(Connection* connection);
  void TryNext(Connection* connection);
  void OnConnected(Connection* connection);
  // Does the next step of the handshake; true when it is over.
  bool Secure(Connection* connection);
  void Greet(Connection* connection);

  void OnReady() override;
  Arrived Read(Connection* connection);
  absl::Status TakeFrames(Connection* connection, Arrived* arrived);
  absl::Status OnFrame(Connection* connection, const Frame& frame,
                       Arrived* arrived);
  void Tell(Connection* connection, Arrived arrived);
  // Sends more of what the socket did not take.
  void SendRest(Connection* connection);
  // False when the socket has not taken all.
  bool Send(Connection* connection, FrameType type);

  void Break(Connection* connection, std::string why, bool no_frames = false);
  void CloseQuietly(bool only_if_unused);
  // What the server has rejected, judging by what `connection` has presented.
  Rejected RejectedByServer(const Connection& connection) const;
  // Before Break().
  void NoteRejection(Rejected what, absl::string_view reason);
  void Release(Connection* connection);
  // By gRPC: the stream, or none while frames are the way.
  NodeStream* Grpc();
  void UseGrpc(bool ask_map);
  void AskMapByGrpc();

  const NodeIndex node_;
  const std::string address_;
  Owner* const owner_;
  SocketLoop* const loop_;
  AddressResolver* const resolver_;
  const Security* const security_;

  std::mutex mutex_;
  std::unique_ptr<Connection> connection_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  // After a failure: when the next attempt may be made, and what was wrong.
  Instant next_connect_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string problem_ ABSL_GUARDED_BY(mutex_);
  // Multiplies the time for a hello and the pause. It doubles while the server
  // accepts connections but is too slow to respond.
  int slowness_ ABSL_GUARDED_BY(mutex_) = 1;
  // Kept until a connection opens or the server cannot be reached at all: a
  // rejected attempt may also end in a reset that hides the reason.
  std::string rejection_ ABSL_GUARDED_BY(mutex_);
  // Made for a server without frames, and kept.
  std::unique_ptr<NodeStream> grpc_ ABSL_GUARDED_BY(mutex_);
  bool uses_grpc_ ABSL_GUARDED_BY(mutex_) = false;
  // Where TLS is preferred: how it is tried next.
  bool with_tls_ ABSL_GUARDED_BY(mutex_);
  bool grpc_starts_ ABSL_GUARDED_BY(mutex_) = false;
  std::unique_ptr<GrpcMapCall> map_fetch_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_SERVER_LINK_H_
