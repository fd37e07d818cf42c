// Admin.CancelMove with `force`.
#include "server/membership/forced_cancel.h"
#include "server/rpc/admin_answer.h"
#include "server/rpc/admin_service.h"

namespace kv739::server {

void AdminService::ForceCancel(
    UnaryCall<v1::CancelMoveRequest, v1::CancelMoveResponse>* call) {
  if (RefusesChange(call)) return;
  ChangeMembersInSteps(
      loop_->handler(), rules_.directory,
      [move = call->request().move(),
       is_there = rules_.directory.is_there](const kv::ClusterMap& map) {
        return PlanForcedCancel(map, move, is_there);
      },
      FinishWith(call->shared_from_this()));
}

}  // namespace kv739::server
