// A ClusterView as JSON. Ids are strings of 16 hexadecimal digits.
#ifndef KV739_CLIENT_ADMIN_REPORT_STATUS_JSON_H_
#define KV739_CLIENT_ADMIN_REPORT_STATUS_JSON_H_

#include <nlohmann/json.hpp>
#include <string>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// `with_keys` is for a view that was fetched with the reader's own credentials.
nlohmann::ordered_json StatusJson(const ClusterView& view,
                                  bool with_keys = false);
nlohmann::ordered_json ServersJson(const ClusterView& view);
// One word: "up", "spare", "unreachable", ...
std::string StateOf(const ServerView& server);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_STATUS_JSON_H_
