// The connections that were handed to gRPC, with their places among the
// clients' descriptors. gRPC has no call to count or to close them.
//
// gRPC owns the sockets and closes them without notice, so a descriptor that is
// known here may belong to another socket by now; SO_COOKIE tells them apart.
// There is at most one entry per descriptor.
//
// Threads: any.
#ifndef KV739_SERVER_RPC_GRPC_CONNECTIONS_H_
#define KV739_SERVER_RPC_GRPC_CONNECTIONS_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/net/shared_pool.h"

namespace kv739::server {

// The same text for PeerAddress() and for gRPC's "ipv6:%5B::1%5D:50051".
std::string CanonicalPeer(absl::string_view peer);

class GrpcConnections {
 public:
  // Before gRPC gets the socket.
  void Add(int fd, SharedPool::Place place);
  // SharedPool::Place::Claim() for the connection that gRPC calls `peer`.
  absl::Status Claim(absl::string_view peer, const Caller& caller,
                     bool is_admin_call);
  // Frees the places of those that gRPC has closed. Call it periodically.
  void ForgetClosed();
  // Closes the connection that gRPC calls `peer`, if it is at least `min_age`
  // old. Its calls end with UNAVAILABLE.
  void Close(absl::string_view peer, absl::Duration min_age);

  // Invalidates all session tickets before the next handshake.
  void ForgetSessions() { forget_sessions_.store(true); }
  bool TakeForgetSessions() { return forget_sessions_.exchange(false); }

 private:
  struct Connection {
    int fd = -1;
    uint64_t cookie = 0;
    absl::Time accepted;
    SharedPool::Place place;
  };

  void Forget(int fd);  // mutex_ is held

  std::atomic<bool> forget_sessions_{false};
  std::mutex mutex_;  // guards what follows
  absl::flat_hash_map<std::string, Connection> by_peer_;
  absl::flat_hash_map<int, std::string> peer_of_fd_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_GRPC_CONNECTIONS_H_
