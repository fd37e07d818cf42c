// What a command waits for, in one line: shown on a terminal during the wait,
// and in the error when it times out. Pure functions.
#ifndef KV739_CLIENT_COMMAND_REPORT_WAIT_VIEW_H_
#define KV739_CLIENT_COMMAND_REPORT_WAIT_VIEW_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/command/base/admin_names.h"

namespace kv739::command {

// Why the cluster is not ClusterView::Settled().
std::string WhyUnsettled(const ClusterView& view);
// Why these groups are still being formed, or are still changing their members.
std::string WhyChanging(const ClusterView& view,
                        const std::vector<uint64_t>& groups);
// Why a server that was just started is not yet a member that has caught up.
std::string WhyNotJoined(const ClusterView& view, const std::string& address);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_REPORT_WAIT_VIEW_H_
