// The caller of a gRPC call that carries one request. Loop thread.
#ifndef KV739_SERVER_FRONTEND_GRPC_CALL_SENDER_H_
#define KV739_SERVER_FRONTEND_GRPC_CALL_SENDER_H_

#include <grpcpp/server_context.h>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/request/dispatcher.h"
#include "server/rpc/rpc_loop.h"

namespace kv739::server {

// If the credentials are bad, the dispatcher rejects the sender's requests.
// RESOURCE_EXHAUSTED: the server has no room for the call's connection.
inline absl::Status IdentifySender(RpcLoop* loop,
                                   const grpc::ServerContext& context,
                                   Sender* sender) {
  Callers* const callers = loop->callers();
  absl::Status identified;
  // An open server rejects a token, which it cannot check.
  if (callers->access().tls() != nullptr ||
      context.client_metadata().contains("authorization")) {
    const absl::StatusOr<Caller> caller = callers->Of(context);
    identified = caller.status();
    sender->requester = {caller.value_or(nullptr), context.peer()};
  }
  loop->dispatcher()->Authenticate(sender);
  if (identified.ok()) return callers->Claim(context, sender->requester.caller);
  sender->known = identified;
  sender->free = false;
  return absl::OkStatus();
}

}  // namespace kv739::server

#endif  // KV739_SERVER_FRONTEND_GRPC_CALL_SENDER_H_
