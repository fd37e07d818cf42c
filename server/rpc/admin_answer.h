// What the admin calls that change the directory share.
#ifndef KV739_SERVER_RPC_ADMIN_ANSWER_H_
#define KV739_SERVER_RPC_ADMIN_ANSWER_H_

#include <memory>
#include <utility>

#include "server/membership/directory_client.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

// Ends the call with what became of the change. What the plan has written to
// the response is dropped if the change fails.
template <typename Call>
DirectoryDone FinishWith(std::shared_ptr<Call> call) {
  return [call = std::move(call)](DirectoryAnswer answer) {
    if (answer.status.ok()) {
      call->response().set_epoch(answer.epoch);
      return call->Finish(grpc::Status::OK);
    }
    call->response().Clear();
    if (answer.leader.empty()) return call->Finish(ToGrpcStatus(answer.status));
    call->response().set_leader(answer.leader);
    call->FinishRedirected(answer.leader);
  };
}

template <typename Call>
void AdminService::Change(Call* call, MemberPlan plan) {
  if (RefusesChange(call)) return;
  ChangeMembers(loop_->handler(), rules_.directory, std::move(plan),
                FinishWith(call->shared_from_this()));
}

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_ADMIN_ANSWER_H_
