// Runs a plan of server/membership on the leader of group 0 and proposes it.
#ifndef KV739_SERVER_RPC_PROPOSE_CHANGE_H_
#define KV739_SERVER_RPC_PROPOSE_CHANGE_H_

#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/host/request_handler.h"
#include "server/membership/member_changes.h"

namespace kv739::server {

using MemberPlan = absl::AnyInvocable<absl::StatusOr<kv::DirectoryChange>(
    const kv::ClusterMap&)>;

// Makes the plan and proposes it if this node leads the directory; otherwise
// UNAVAILABLE with the `leader` to ask, or one who should know. Any thread;
// `done` is called once, on some thread.
void ChangeMembers(RequestHandler* handler, const DirectoryParts& parts,
                   MemberPlan plan, DirectoryDone done);
// The same for a plan of several changes, which the plan itself must have
// checked. Each is proposed when the one before has been accepted. Without any,
// the answer has the current epoch.
using MemberSteps =
    absl::AnyInvocable<absl::StatusOr<std::vector<kv::DirectoryChange>>(
        const kv::ClusterMap&)>;
void ChangeMembersInSteps(RequestHandler* handler, const DirectoryParts& parts,
                          MemberSteps plan, DirectoryDone done);

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_PROPOSE_CHANGE_H_
