// What a leader does for collections (docs/internals/collections.md): it
// answers the requests that wait for one to change, and deletes the pages of
// those that are gone.
#ifndef KV739_SERVER_REPLICA_COLLECTION_COLLECTION_TASK_H_
#define KV739_SERVER_REPLICA_COLLECTION_COLLECTION_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kCollectionTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_COLLECTION_COLLECTION_TASK_H_
