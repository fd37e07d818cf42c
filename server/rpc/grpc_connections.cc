#include "server/rpc/grpc_connections.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "kv/net/socket.h"
#include "server/base/clock.h"
#include "server/net/client_descriptors.h"

namespace kv739::server {

std::string CanonicalPeer(absl::string_view peer) {
  if (absl::ConsumePrefix(&peer, "ipv4:")) return std::string(peer);
  const std::string bare = absl::StrReplaceAll(
      peer, {{"ipv6:", ""}, {"%5B", ""}, {"%5D", ""}, {"[", ""}, {"]", ""}});
  const size_t colon = std::min(bare.rfind(':'), bare.size());
  absl::string_view host =
      absl::string_view(bare).substr(0, std::min(colon, bare.find('%')));
  if (absl::StrContains(host, '.')) absl::ConsumePrefix(&host, "::ffff:");
  return absl::StrCat(host, bare.substr(colon));
}

void GrpcConnections::Add(int fd, SharedPool::Place place) {
  const std::string peer = CanonicalPeer(PeerAddress(fd));
  Connection connection = {fd, SocketCookie(fd), MonotonicTime(),
                           std::move(place)};
  const std::lock_guard lock(mutex_);
  Forget(fd);
  peer_of_fd_[fd] = peer;
  by_peer_[peer] = std::move(connection);
}

void GrpcConnections::Forget(int fd) {
  const auto peer = peer_of_fd_.extract(fd);
  if (peer.empty()) return;
  const auto closed = by_peer_.find(peer.mapped());
  if (closed != by_peer_.end() && closed->second.fd == fd) {
    by_peer_.erase(closed);
  }
}

absl::Status GrpcConnections::Claim(absl::string_view peer,
                                    const Caller& caller, bool is_admin_call) {
  const std::string address = CanonicalPeer(peer);
  const std::lock_guard lock(mutex_);
  const auto found = by_peer_.find(address);
  if (found == by_peer_.end()) return absl::OkStatus();
  return found->second.place.Claim(caller, is_admin_call);
}

void GrpcConnections::ForgetClosed() {
  std::vector<std::pair<int, uint64_t>> sockets;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [peer, connection] : by_peer_) {
      sockets.emplace_back(connection.fd, connection.cookie);
    }
  }
  for (const auto& [fd, cookie] : sockets) {
    if (SocketCookie(fd) == cookie) continue;
    const std::lock_guard lock(mutex_);
    // A new connection may have the descriptor by now.
    const auto peer = peer_of_fd_.find(fd);
    if (peer == peer_of_fd_.end()) continue;
    const auto found = by_peer_.find(peer->second);
    if (found != by_peer_.end() && found->second.cookie == cookie) Forget(fd);
  }
}

void GrpcConnections::Close(absl::string_view peer, absl::Duration min_age) {
  Connection connection;
  {
    const std::lock_guard lock(mutex_);
    const auto found = by_peer_.find(CanonicalPeer(peer));
    if (found == by_peer_.end() ||
        MonotonicTime() - found->second.accepted < min_age) {
      return;
    }
    connection = std::move(found->second);
    by_peer_.erase(found);
  }
  ShutDownSocket(connection.fd, connection.cookie);
}

}  // namespace kv739::server
