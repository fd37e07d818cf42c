// A ClusterView as text. It says the same as client/admin/report/status_json.h.
#ifndef KV739_CLIENT_COMMAND_STATUS_VIEW_H_
#define KV739_CLIENT_COMMAND_STATUS_VIEW_H_

#include <string>

#include "client/command/base/admin_names.h"

namespace kv739::command {

// The verdict in the first line, the headline in the second, then groups,
// members and servers.
std::string StatusText(const ClusterView& view, bool use_color);

// SERVER, STATE, VERSION, PID, UPTIME, METRICS: one row a server.
std::string ServersText(const ClusterView& view, bool use_color);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_STATUS_VIEW_H_
