// Admin.Compact.
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

void AdminService::Compact(CompactPool::Call* call) {
  grpc::Status may = Permitted(call->context());
  if (may.ok() && call->overloaded()) {
    may = grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                       "too many calls are in progress");
  }
  if (may.ok() && !rules_.compact) {
    may = grpc::Status(grpc::StatusCode::UNIMPLEMENTED,
                       "this server does not support compaction on request");
  }
  if (!may.ok()) {
    call->Finish(may);
    return;
  }
  rules_.compact(
      [call = call->shared_from_this()](absl::StatusOr<CompactedSizes> sizes) {
        if (sizes.ok()) {
          call->response().set_bytes_before(sizes->bytes_before);
          call->response().set_bytes_after(sizes->bytes_after);
        }
        call->Finish(ToGrpcStatus(sizes.status()));
      });
}

}  // namespace kv739::server
