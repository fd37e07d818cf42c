// The TLS connections that were handed to gRPC, so that one can be closed when
// its client certificate is no longer accepted. gRPC has no call for that.
//
// gRPC owns the sockets and closes them without notice, so a descriptor that is
// known here may belong to another socket by now; SO_COOKIE tells them apart.
// There is at most one entry per descriptor.
//
// Threads: any.
#ifndef KV739_SERVER_RPC_GRPC_TLS_CONNECTIONS_H_
#define KV739_SERVER_RPC_GRPC_TLS_CONNECTIONS_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739::server {

// The same text for PeerAddress() and for gRPC's "ipv6:%5B::1%5D:50051".
std::string CanonicalPeer(absl::string_view peer);

class GrpcTlsConnections {
 public:
  // Before gRPC gets the socket.
  void Add(int fd);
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
  };

  std::atomic<bool> forget_sessions_{false};
  std::mutex mutex_;  // guards what follows
  absl::flat_hash_map<std::string, Connection> by_peer_;
  absl::flat_hash_map<int, std::string> peer_of_fd_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_GRPC_TLS_CONNECTIONS_H_
