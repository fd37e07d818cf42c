// The usage and the quotas of namespaces. Each leader reports what its group
// holds to the leader of group 0, which replies with the rest and marks full
// namespaces in the cluster map (docs/internals/namespaces.md).
#ifndef KV739_SERVER_REPLICA_NAMESPACE_QUOTA_TASK_H_
#define KV739_SERVER_REPLICA_NAMESPACE_QUOTA_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kQuotaTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_QUOTA_TASK_H_
