// A cluster that is given without a cluster file: each server is told of the
// others, and who of them it is. All servers come to the same description.
#ifndef KV739_SERVER_PEERS_H_
#define KV739_SERVER_PEERS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::server {

// What was said, and where: "--id", "c.yaml:3:5". Without a place: nothing.
struct Said {
  std::string text;
  std::string place;
  explicit operator bool() const { return !place.empty(); }
};

// A server, and what its users call it; "" when they count the servers.
struct Peer {
  std::string id;
  kv::Address address;
};

// Which server this one is. Any of them is enough, if it is plain.
struct SelfSaid {
  Said name;  // host:port, by which others reach it
  Said id;    // that of a peer, or its position from 1 when they have none
  Said addr;  // where it listens: host:port, or :port for all addresses
};

// "ID@HOST:PORT,..." or "HOST:PORT,...".
//   INVALID_ARGUMENT  malformed, twice the same, or only some have an id
absl::StatusOr<std::vector<Peer>> ParsePeers(const Said& peers);

// By which address the others know this server. It need not be one of `peers`,
// which `where` has said. `is_here` tells whether a host is this one.
//   INVALID_ARGUMENT  it is not plain, or two of `said` are different servers
absl::StatusOr<kv::Address> FindSelf(
    const std::vector<Peer>& peers, const std::string& where,
    const SelfSaid& said,
    absl::FunctionRef<bool(const std::string& host)> is_here);

struct ListenAddress {
  std::string host;  // empty: all addresses
  uint16_t port = 0;
};
// Of host:port, or :port.
absl::StatusOr<ListenAddress> ParseListenAddress(const Said& said);

// What server.bind has to be so that the server `self` listens where --addr or
// its like says; "" when that is at the addresses of its own name.
//   INVALID_ARGUMENT  it is no address
absl::StatusOr<std::string> BindFor(const Said& addr, const kv::Address& self);

// As a cluster file with a line for each server, in the order of `peers`. When
// `self` is not among them each server has a list of its own, and the order is
// that of the addresses. Null: the cluster has no such server yet. Ports for
// metrics and HTTP are those of a cluster file too, but past all ports that the
// servers of the host have.
//   INVALID_ARGUMENT  too few servers, or too many
absl::StatusOr<kv::ClusterFile> ToClusterFile(
    const std::vector<Peer>& peers, const std::string& where,
    const kv::Address* self, size_t least = kv::kMinClusterServers);

}  // namespace kv739::server

#endif  // KV739_SERVER_PEERS_H_
