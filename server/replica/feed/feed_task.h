// Answers watch requests, renews their subscriptions and trims the feed
// (docs/internals/data_model.md).
#ifndef KV739_SERVER_REPLICA_FEED_FEED_TASK_H_
#define KV739_SERVER_REPLICA_FEED_FEED_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kFeedTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_FEED_TASK_H_
