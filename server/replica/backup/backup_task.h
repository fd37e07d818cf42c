// A replica's part in backups and restores: named subscriptions, cuts,
// checksums and version floors (docs/internals/backup.md).
#ifndef KV739_SERVER_REPLICA_BACKUP_BACKUP_TASK_H_
#define KV739_SERVER_REPLICA_BACKUP_BACKUP_TASK_H_

#include "server/replica/replica_task.h"

namespace kv739::server {

extern const TaskType kBackupTask;

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_BACKUP_TASK_H_
