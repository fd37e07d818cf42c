// Admin.ServerSettings: shows this server's settings, and changes one.
#include "server/config/running_settings.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {

void AdminService::ServerSettings(
    UnaryCall<v1::ServerSettingsRequest, v1::ServerSettingsResponse>* call) {
  if (Refuses(call, rules_.settings != nullptr, "showing settings")) return;
  const v1::ServerSettingsRequest& request = call->request();
  if (!request.name().empty()) {
    const absl::Status changed =
        rules_.settings->Change(request.name(), request.value());
    if (!changed.ok()) return call->Finish(ToGrpcStatus(changed));
  }
  for (const RunningSettings::Value& value : rules_.settings->List()) {
    v1::ServerSetting* const out = call->response().add_settings();
    out->set_name(value.name);
    out->set_value(value.text);
    out->set_source(value.source);
  }
  call->Finish(grpc::Status::OK);
}

}  // namespace kv739::server
