// Runs transactions, and holds the requests that meet an intent or a key whose
// time is up
// (docs/internals/data_model.md).
#ifndef KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_TASK_H_
#define KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kTransactionTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_TASK_H_
