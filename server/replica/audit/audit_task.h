// A replica's part in the audits of its group: hashes its state where the log
// says so and reports it; as a leader proposes audits and compares.
#ifndef KV739_SERVER_REPLICA_AUDIT_AUDIT_TASK_H_
#define KV739_SERVER_REPLICA_AUDIT_AUDIT_TASK_H_

#include "server/replica/audit/audit.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kAuditTask;

// Starts an audit of a group that this server leads. `done` must not block. It
// gets the result once all have reported or the time is up; FAILED_PRECONDITION
// on a follower, NOT_FOUND for a group that is not here, UNAVAILABLE if
// leadership changes meanwhile.
using AuditDone = absl::AnyInvocable<void(absl::StatusOr<AuditResult>)>;
TaskCall RequestAudit(raft::GroupId group, AuditDone done);
// Ends it within `ticks`, without the replicas that have not reported by then.
TaskCall HurryAudit(raft::GroupId group, uint64_t ticks);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_AUDIT_AUDIT_TASK_H_
