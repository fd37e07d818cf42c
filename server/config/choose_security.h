// Decides whether a server is open or closed (docs/operating/security.md).
#ifndef KV739_SERVER_CONFIG_CHOOSE_SECURITY_H_
#define KV739_SERVER_CONFIG_CHOOSE_SECURITY_H_

#include "absl/status/statusor.h"
#include "kv/cluster/find_cluster.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"

namespace kv739::server {

// Returns `found` with a tls_mode other than auto, and with the cluster.pem
// that it uses as tls_ca. A server that is open by default then listens only on
// loopback. May ask the resolver.
//
// INVALID_ARGUMENT, with the commands to type: the server needs credentials,
// and has none.
absl::StatusOr<Configuration> ChooseSecurity(const CommandLine& line,
                                             const kv::GetEnv& env,
                                             Configuration found);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_CHOOSE_SECURITY_H_
