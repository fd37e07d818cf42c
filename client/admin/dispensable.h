// Whether the cluster can do without the data of a stopped server.
#ifndef KV739_CLIENT_ADMIN_DISPENSABLE_H_
#define KV739_CLIENT_ADMIN_DISPENSABLE_H_

#include <string>

#include "client/admin/servers.h"

namespace kv739::client {

// Returns "" if group 0 and every group of `server` have a leader and, without
// `server`, a majority of voters with all committed entries. Otherwise returns
// the reason. Waits up to 15 s for an election or for members to catch up.
std::string WhyDataIsNeeded(Servers* servers, const kv::Address& server);

}  // namespace kv739::client

#endif  // KV739_CLIENT_ADMIN_DISPENSABLE_H_
