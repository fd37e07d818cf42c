// The address of a server that starts without peers.
#ifndef KV739_SERVER_CONFIG_SINGLE_ADDRESS_H_
#define KV739_SERVER_CONFIG_SINGLE_ADDRESS_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_file.h"
#include "server/config/peers.h"

namespace kv739::server {

// The default data directory of --single. Its name has no address in it,
// because the address may change.
inline constexpr char kSingleDataDirectory[] = "kv739-data";

// localhost:50051, unless `said` or `port` (0: not given) names another host or
// port. A name that stands for all addresses (0.0.0.0) moves to `said->addr`.
//   INVALID_ARGUMENT  malformed, or two different ports
absl::StatusOr<kv::Address> FindSingleAddress(SelfSaid* said, uint16_t port);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_SINGLE_ADDRESS_H_
