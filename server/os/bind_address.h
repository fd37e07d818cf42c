// Where a server listens whom others call by its address in the cluster file.
#ifndef KV739_SERVER_BIND_ADDRESS_H_
#define KV739_SERVER_BIND_ADDRESS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::server {

// Nobody has said where.
inline constexpr char kBindByName[] = "auto";

// For ListenOn(). `bind` is an address or a name of this host, with a port or
// without ("::" is all addresses, of IPv4 too), or kBindByName: then a server
// listens at the addresses of its own name.
//
// Debian gives a host's name a loopback address on that host (127.0.1.1), where
// others find it under another one. So when the own name has nothing but
// loopback addresses there and some of `others` are on other hosts, it is all
// addresses of this host. "localhost" and numeric addresses mean what they say.
// The log tells of both.
//
// Asks the resolver for names and may block.
//   INVALID_ARGUMENT  the own name is not known
absl::StatusOr<std::string> ChooseBindAddress(
    const std::string& bind, const kv::Address& self,
    const std::vector<kv::Address>& others);

// "localhost" and the like, or a numeric loopback address.
bool MeansLoopback(const kv::Address& address);
// Another name that has only loopback addresses here. May block.
bool IsHostNameOnLoopback(const kv::Address& address);

}  // namespace kv739::server

#endif  // KV739_SERVER_BIND_ADDRESS_H_
