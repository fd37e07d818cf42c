// How a server that starts waits for DNS. It stays alive for probes and can be
// stopped, even if the resolver does not respond.
#ifndef KV739_SERVER_JOIN_DNS_WAIT_H_
#define KV739_SERVER_JOIN_DNS_WAIT_H_

#include "absl/status/status.h"
#include "server/join/joining.h"

namespace kv739::server {

// Returns when the server's own name resolves; CANCELLED after `cancel`.
absl::Status WaitForOwnName(const MembershipConfig& config);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_DNS_WAIT_H_
