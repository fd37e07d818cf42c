// grpc.reflection.v1alpha.ServerReflection. gRPC's own implementation parses
// and echoes requests without a bound, for callers without credentials: one
// request could take hundreds of megabytes.
//
// Threads: each open stream runs on a thread of gRPC's.
#ifndef KV739_SERVER_RPC_REFLECTION_H_
#define KV739_SERVER_RPC_REFLECTION_H_

#include <grpcpp/impl/service_type.h>

#include <memory>
#include <string>
#include <vector>

#include "server/rpc/callers.h"

namespace kv739::server {

// Describes `services`, given by their full names, and itself, to callers that
// have some role. Each stream checks its caller with a copy of `callers`.
std::unique_ptr<grpc::Service> MakeReflectionService(
    std::vector<std::string> services, Callers callers);

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_REFLECTION_H_
