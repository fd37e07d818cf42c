// Admin.Recover: passes one step of `kv739 recover` to the replica host.
#include <string>
#include <utility>

#include "kv/request/recovery.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

void AdminService::Recover(
    UnaryCall<v1::RecoverRequest, v1::RecoverResponse>* call) {
  // The audit log records the request, so its bytes give way to words.
  std::string* const logged = call->request().mutable_step();
  const std::string step =
      std::exchange(*logged, kv::DescribeRecoveryRequest(*logged));
  if (Refuses(call, rules_.recover != nullptr,
              "recovery from a lost majority")) {
    return;
  }
  rules_.recover(step, [call = call->shared_from_this()](
                           absl::StatusOr<std::string> result) {
    const absl::Status status = result.status();
    if (status.ok()) call->response().set_result(*std::move(result));
    call->Finish(ToGrpcStatus(status));
  });
}

}  // namespace kv739::server
