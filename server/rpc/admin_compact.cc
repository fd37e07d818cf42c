// Admin.Compact.
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

void AdminService::Compact(
    UnaryCall<v1::CompactRequest, v1::CompactResponse>* call) {
  if (Refuses(call, HttpRoute::kNo, rules_.compact != nullptr,
              "compaction on request")) {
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
