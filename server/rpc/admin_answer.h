// The end of calls that change the directory.
#ifndef KV739_SERVER_RPC_ADMIN_ANSWER_H_
#define KV739_SERVER_RPC_ADMIN_ANSWER_H_

#include <memory>
#include <utility>

#include "server/membership/directory_client.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

// Ends the call with what became of the change.
template <typename Call>
DirectoryDone FinishWith(std::shared_ptr<Call> call) {
  return [call = std::move(call)](DirectoryAnswer answer) {
    if (answer.status.ok()) {
      call->response().set_epoch(answer.epoch);
    } else if (answer.leader.empty()) {
      call->Finish(ToGrpcStatus(answer.status));
      return;
    } else {
      call->response().set_leader(answer.leader);
      call->FinishRedirected(answer.leader);
      return;
    }
    call->Finish(grpc::Status::OK);
  };
}

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_ADMIN_ANSWER_H_
