#include "server/rpc/grpc_tls_connections.h"

#include <fcntl.h>
#include <sys/socket.h>

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "kv/net/socket.h"
#include "server/base/clock.h"

namespace kv739::server {
namespace {

uint64_t SocketCookie(int fd) {
  uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  return getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie
                                                                    : 0;
}

}  // namespace

std::string CanonicalPeer(absl::string_view peer) {
  const std::string bare = absl::StrReplaceAll(peer, {{"ipv4:", ""},
                                                      {"ipv6:", ""},
                                                      {"%5B", ""},
                                                      {"%5D", ""},
                                                      {"[", ""},
                                                      {"]", ""}});
  const size_t colon = std::min(bare.rfind(':'), bare.size());
  absl::string_view host =
      absl::string_view(bare).substr(0, std::min(colon, bare.find('%')));
  if (absl::StrContains(host, '.')) absl::ConsumePrefix(&host, "::ffff:");
  return absl::StrCat(host, bare.substr(colon));
}

void GrpcTlsConnections::Add(int fd) {
  const std::string peer = CanonicalPeer(PeerAddress(fd));
  const Connection connection = {fd, SocketCookie(fd), MonotonicTime()};
  const std::lock_guard lock(mutex_);
  std::string& previous = peer_of_fd_[fd];
  const auto closed = by_peer_.find(previous);
  if (closed != by_peer_.end() && closed->second.fd == fd) {
    by_peer_.erase(closed);
  }
  previous = peer;
  by_peer_[peer] = connection;
}

void GrpcTlsConnections::Close(absl::string_view peer, absl::Duration min_age) {
  Connection connection;
  {
    const std::lock_guard lock(mutex_);
    const auto found = by_peer_.find(CanonicalPeer(peer));
    if (found == by_peer_.end() ||
        MonotonicTime() - found->second.accepted < min_age) {
      return;
    }
    connection = found->second;
    by_peer_.erase(found);
  }
  // The duplicate cannot become another socket after it has been checked.
  const Socket socket(fcntl(connection.fd, F_DUPFD_CLOEXEC, 0));
  if (socket && connection.cookie != 0 &&
      SocketCookie(socket.fd()) == connection.cookie) {
    shutdown(socket.fd(), SHUT_RDWR);
  }
}

}  // namespace kv739::server
