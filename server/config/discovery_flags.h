// The configuration of a server that finds its cluster through DNS.
#ifndef KV739_SERVER_CONFIG_DISCOVERY_FLAGS_H_
#define KV739_SERVER_CONFIG_DISCOVERY_FLAGS_H_

#include "absl/status/status.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"

namespace kv739::server {

// INVALID_ARGUMENT if --discover or --expect contradicts another flag.
absl::Status CheckDiscoveryFlags(const CommandLine& line);

// For a `line` with --discover, once `found` has its settings. The cluster file
// then lists only this server. INVALID_ARGUMENT or NOT_FOUND with the place.
absl::Status ConfigureDiscovery(const CommandLine& line, Configuration* found);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_DISCOVERY_FLAGS_H_
