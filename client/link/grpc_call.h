// gRPC calls by the names of their methods. The generated services would do the
// same; their code for servers takes the compiler longer than this library.
#ifndef KV739_CLIENT_LINK_GRPC_CALL_H_
#define KV739_CLIENT_LINK_GRPC_CALL_H_

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/support/async_unary_call.h>

#include <memory>
#include <string>

namespace kv739::client {

inline constexpr char kStream[] = "/kv739.v1.KeyValue/Stream";
inline constexpr char kGetMap[] = "/kv739.v1.Cluster/GetMap";
inline constexpr char kGetStatus[] = "/kv739.v1.Cluster/GetStatus";

// The call has begun; its Finish() is to be called.
template <typename Response, typename Request>
std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> Begin(
    const std::shared_ptr<grpc::Channel>& channel, const std::string& method,
    grpc::ClientContext* context, const Request& request,
    grpc::CompletionQueue* queue) {
  auto call =
      grpc::TemplatedGenericStub<Request, Response>(channel).PrepareUnaryCall(
          context, method, request, queue);
  call->StartCall();
  return call;
}

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_GRPC_CALL_H_
