// Removes the keys whose time is up, and keeps the group's clock moving while
// any key has an expiry
// (docs/internals/data_model.md).
#ifndef KV739_SERVER_REPLICA_EXPIRY_EXPIRY_TASK_H_
#define KV739_SERVER_REPLICA_EXPIRY_EXPIRY_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kExpiryTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_EXPIRY_TASK_H_
