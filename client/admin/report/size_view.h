// Keys, bytes, disk and memory in the status: per group, per server and in all.
#ifndef KV739_CLIENT_ADMIN_REPORT_SIZE_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_SIZE_VIEW_H_

#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// Sets the sizes and resources of a view that has its servers and groups. A sum
// with an unknown part stays unknown.
void AddSizes(const ClusterAnswers& answers, ClusterView* view);

// "3", "48211"; estimates as "~870", "~1.2M"; "-" if unknown.
std::string KeysText(const std::optional<SizeView>& size);
// "27 B", "~1.5 GiB"; "-" if unknown.
std::string BytesText(const std::optional<SizeView>& size);

// Both add fields to the object `json`, which are null if unknown.
void AddSizeJson(const std::optional<SizeView>& size,
                 nlohmann::ordered_json* json);
void AddResourcesJson(const std::optional<v1::Resources>& resources,
                      nlohmann::ordered_json* json);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_SIZE_VIEW_H_
