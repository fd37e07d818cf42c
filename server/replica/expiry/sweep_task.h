// The leader removes the records of the expiry index whose keys were deleted or
// overwritten. It also raises the feature level of a group that needs that.
#ifndef KV739_SERVER_REPLICA_EXPIRY_SWEEP_TASK_H_
#define KV739_SERVER_REPLICA_EXPIRY_SWEEP_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kSweepTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_SWEEP_TASK_H_
