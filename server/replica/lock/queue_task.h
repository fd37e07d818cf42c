// The leader tells the waiters of each lock whose turn it is. The queues are
// only in memory: the key of the lock provides the mutual exclusion.
#ifndef KV739_SERVER_REPLICA_LOCK_QUEUE_TASK_H_
#define KV739_SERVER_REPLICA_LOCK_QUEUE_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kQueueTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_LOCK_QUEUE_TASK_H_
