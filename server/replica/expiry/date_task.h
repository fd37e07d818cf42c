// Makes times to live run while a group is down. Each leader compares the
// group's clock with its voters' dates before it serves keys, and adds the
// downtime that they confirm (docs/internals/data_model.md, "Downtime").
#ifndef KV739_SERVER_REPLICA_EXPIRY_DATE_TASK_H_
#define KV739_SERVER_REPLICA_EXPIRY_DATE_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kDateTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_DATE_TASK_H_
