// member remove: the cluster plans and records the removal; the command shows
// the plan and follows it.
#ifndef KV739_CLIENT_COMMAND_LEAVE_VERB_H_
#define KV739_CLIENT_COMMAND_LEAVE_VERB_H_

#include <string>
#include <vector>

#include "client/command/base/context.h"
#include "client/command/verbs.h"

namespace kv739::command {

// Whether the library's leave call is enough for this server: no group closes
// for it, or the cluster returns no plan. Shows the plan if so.
bool LeavesWithoutDraining(Context& context, const std::string& server);
// Returns when all have left, or at once with `dry_run` or `undo`.
int ServersLeave(Context& context, const std::vector<std::string>& servers,
                 const LeaveArguments& arguments);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_LEAVE_VERB_H_
