// Which members a group could go on with when others fail. The leader says
// which ones lag. A member that stands still is found by comparing two looks,
// because leaders do not know what it has applied, and those of 0.4.0 report no
// lag. Pure.
#ifndef KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_
#define KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_

#include <string>
#include <vector>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// Sets `behind` of the members. `earlier` is the same group some time before,
// or nullptr.
void FindWhoIsBehind(const GroupView* earlier, GroupView* group);

// A sentence for each voter that lags, or that stands still and gets no help.
void AddWhoIsBehind(const GroupView& group, bool looked_again,
                    std::vector<std::string>* problems);

// How many voters may still fail. Without another look, one that only seems to
// stand still counts as alive.
int CanLose(const GroupView& group, bool looked_again);

// A sentence for each group that would stop with the next failure.
void AddLackOfMargin(const std::vector<GroupView>& groups,
                     std::vector<std::string>* problems);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_
