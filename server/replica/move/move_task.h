// A replica's part in slot moves: asks the mover, and does what it says.
#ifndef KV739_SERVER_REPLICA_MOVE_MOVE_TASK_H_
#define KV739_SERVER_REPLICA_MOVE_MOVE_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kMoveTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_MOVE_TASK_H_
