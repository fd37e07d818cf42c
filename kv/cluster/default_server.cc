#include "kv/cluster/default_server.h"

#include <poll.h>
#include <sys/socket.h>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/single_server.h"
#include "kv/cluster/supervisor_protocol.h"
#include "kv/net/socket.h"

namespace kv739::kv {
namespace {

// Loopback responds at once, unless a firewall drops the packet.
constexpr int kLoopbackConnectMs = 250;

bool AcceptsConnections(const Address& numeric) {
  const auto found = ResolveHostPort(numeric.ToString(), /*numeric_only=*/true);
  if (!found.ok() || found->empty()) return false;
  const Socket socket = StartConnecting(found->front());
  if (!socket) return false;
  pollfd connected = {socket.fd(), POLLOUT, 0};
  ::poll(&connected, 1, kLoopbackConnectMs);
  return !PeerAddress(socket.fd()).empty();
}

}  // namespace

absl::StatusOr<std::string> FindClusterOrDefault(const std::string& given,
                                                 const GetEnv& env) {
  absl::StatusOr<std::string> found = FindCluster(given, env);
  if (!absl::IsNotFound(found.status()) ||
      !ReadVariable(env, "KV739_NO_DEFAULT_SERVER").empty()) {
    return found;
  }
  std::string server = Address{kSingleHost, kSinglePort}.ToString();
  if (AcceptsConnections({"127.0.0.1", kSinglePort}) ||
      AcceptsConnections({"::1", kSinglePort})) {
    return server;
  }
  // Its supervisor may run servers that were added to it.
  ClusterFile single;
  const Address& first =
      single.servers.emplace_back().address = {kSingleHost, kSinglePort};
  absl::StatusOr<ServerProcess> others = AskSupervisorAt(
      SupervisorSocketPath(InitialClusterMap(single).cluster_id),
      {SupervisorRequest::Verb::kPeers, first});
  if (others.ok() && !others->peers.empty()) return std::move(others->peers);
  return absl::NotFoundError(absl::StrCat(
      found.status().message(), ". No server is running on ", server,
      " either. Start one with `kv739d --single` or, if that server is "
      "down, name another server of its cluster, as in `kv739 -c HOST:PORT`"));
}

}  // namespace kv739::kv
