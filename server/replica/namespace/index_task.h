// A leader keeps its group's key index in line with its settings and the
// cluster map: it names the prefixes, fills the index with older keys, and
// sweeps what moves have left behind (kv/index/key_index.h).
#ifndef KV739_SERVER_REPLICA_NAMESPACE_INDEX_TASK_H_
#define KV739_SERVER_REPLICA_NAMESPACE_INDEX_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kIndexTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_INDEX_TASK_H_
