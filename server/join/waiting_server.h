// The port of a server that waits to begin or to join (joining.h). Those that
// ask are told that it is new and what its cluster file says; every other call
// is refused as UNAVAILABLE with the reason why it waits, which is what `kv739
// status` then shows of it. Peers are turned away: it is no node yet. Their
// calls show that a cluster exists, so they are recorded.
//
// Threads: gRPC's own and one for the port; Explain() any.
#ifndef KV739_SERVER_WAITING_SERVER_H_
#define KV739_SERVER_WAITING_SERVER_H_

#include <grpcpp/impl/service_type.h>

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "server/auth/access.h"
#include "server/join/joining.h"

namespace kv739::server {

// If `file` has no servers, inquiries get NOT_FOUND. Errors as of ListenOn().
// `extra` is a further, synchronous service that outlives the result, or null.
absl::StatusOr<std::unique_ptr<Presence>> StartWaitingServer(
    const std::string& listen, const kv::ClusterMap& file, uint64_t incarnation,
    std::shared_ptr<const Access> access, grpc::Service* extra = nullptr);

}  // namespace kv739::server

#endif  // KV739_SERVER_WAITING_SERVER_H_
