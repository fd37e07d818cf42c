// Answers watch requests from the events in memory, and passes the others on
// (docs/internals/data_model.md).
#ifndef KV739_SERVER_REPLICA_FEED_FEED_TASK_H_
#define KV739_SERVER_REPLICA_FEED_FEED_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kFeedTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_FEED_TASK_H_
