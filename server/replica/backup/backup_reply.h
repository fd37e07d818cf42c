// How the parts of the backup task answer a request.
#ifndef KV739_SERVER_REPLICA_BACKUP_BACKUP_REPLY_H_
#define KV739_SERVER_REPLICA_BACKUP_BACKUP_REPLY_H_

#include <string>
#include <utility>

#include "kv/request/backup.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

inline kv::Result BackupResult(const TaskContext& context,
                               kv::BackupAnswer answer) {
  answer.generation = context.map()->generation;
  answer.serial = context.machine().last_version();
  kv::Result result;
  result.value = kv::EncodeBackupAnswer(answer);
  return result;
}

inline void ReplyToBackup(TaskContext& context, Operation& request,
                          kv::BackupAnswer answer) {
  context.Answer(request, BackupResult(context, std::move(answer)));
}

// For the failure of an entry or a read index. The client library repeats the
// request, which does no harm.
inline void FailBackupRequest(TaskContext& context, Operation& request,
                              kv::Result failure) {
  if (failure.code == kv::Code::kUnknown) failure.code = kv::Code::kUnavailable;
  context.Answer(request, std::move(failure));
}

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_BACKUP_REPLY_H_
