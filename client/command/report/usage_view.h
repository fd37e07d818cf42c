// The sizes in `kv739 status`.
#ifndef KV739_CLIENT_COMMAND_REPORT_USAGE_VIEW_H_
#define KV739_CLIENT_COMMAND_REPORT_USAGE_VIEW_H_

#include <string>

#include "client/command/base/admin_names.h"

namespace kv739::command {

// "All 5 servers are up · 3 keys · 27 B", without a newline.
std::string HeadlineText(const ClusterView& view);

// One row for each server: keys, files, free disk space and memory. Empty if no
// server reports them.
std::string UsageText(const ClusterView& view, bool use_color);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_REPORT_USAGE_VIEW_H_
