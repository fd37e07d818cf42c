// Whether the cluster survives the loss of a zone, in its present state: voters
// that are already down do not count. Pure.
#ifndef KV739_CLIENT_ADMIN_REPORT_ZONE_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_ZONE_VIEW_H_

#include <nlohmann/json.hpp>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// Fills in `zones` and each server's zone. The groups must be complete.
void AddZones(const v1::GetMapResponse& map, ClusterView* view);

nlohmann::ordered_json ZonesJson(const ZonesView& zones);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_ZONE_VIEW_H_
