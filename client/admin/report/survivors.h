// Which members a group could go on with when others fail. A member that lags
// under load looks like one that stands still for ever, until there is another
// look to compare with. Pure.
#ifndef KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_
#define KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_

#include <string>
#include <vector>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// Sets `behind` of the members. `earlier` is the same group some time before,
// or nullptr.
void FindWhoIsBehind(const GroupView* earlier, GroupView* group);

// A sentence for each voter that stands still and gets no help.
void AddStandstills(const GroupView& group, std::vector<std::string>* problems);

// How many voters may still fail. Without another look, one that is behind
// counts as alive.
int CanLose(const GroupView& group, bool looked_again);

// A sentence for each group that would stop with the next failure.
void AddLackOfMargin(const std::vector<GroupView>& groups,
                     std::vector<std::string>* problems);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_SURVIVORS_H_
