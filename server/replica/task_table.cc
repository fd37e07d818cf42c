#include "server/replica/task_table.h"

#include <algorithm>
#include <utility>

#include "kv/base/coding.h"
#include "server/replica/audit/audit_task.h"
#include "server/replica/backup/backup_task.h"
#include "server/replica/collection/collection_task.h"
#include "server/replica/expiry/date_task.h"
#include "server/replica/expiry/expiry_task.h"
#include "server/replica/expiry/sweep_task.h"
#include "server/replica/feed/feed_task.h"
#include "server/replica/lock/queue_task.h"
#include "server/replica/move/move_task.h"
#include "server/replica/namespace/index_task.h"
#include "server/replica/namespace/quota_task.h"
#include "server/replica/transaction/transaction_task.h"
#include "server/replica/view/view_task.h"

namespace kv739::server {

absl::Span<const TaskType* const> TaskTypes() {
  static constexpr const TaskType* kTypes[] = {
      &kAuditTask, &kMoveTask,   &kExpiryTask,     &kTransactionTask,
      &kFeedTask,  &kBackupTask, &kIndexTask,      &kQuotaTask,
      &kQueueTask, &kSweepTask,  &kCollectionTask, &kViewTask,
      &kDateTask,
  };
  return kTypes;
}

ApplyBatch NextBatch(const std::deque<raft::Entry>& entries, size_t limit) {
  ApplyBatch batch;
  constexpr size_t kMaxBatchBytes = 4 << 20;
  for (size_t bytes = 0; batch.count < entries.size() && batch.weight < limit &&
                         bytes < kMaxBatchBytes;
       ++batch.count) {
    const raft::Entry& entry = entries[batch.count];
    bytes += entry.data->size();
    if (entry.kind != raft::EntryKind::kCommand ||
        kv::IsUntimedWrite(*entry.data)) {
      ++batch.weight;
      continue;
    }
    for (const TaskType* type : TaskTypes()) {
      if (type->op && kv::IsCommandOf(*type->op, *entry.data)) {
        return batch.count == 0 ? ApplyBatch{1, type, 1} : batch;
      }
    }
    batch.weight +=
        std::min<uint64_t>(kv::WeightOfCommand(*entry.data), UINT32_MAX);
  }
  return batch;
}

std::optional<TaskCall> RouteToTask(raft::NodeId from, NodeMessage message) {
  kv::Reader in(absl::ClippedSubstr(message.payload, 2));
  uint64_t group = 0;
  if (!in.Fixed64(&group)) return std::nullopt;
  for (const TaskType* type : TaskTypes()) {
    if (type->message != message.kind) continue;
    return TaskCall{
        type, raft::GroupId(group),
        [from, payload = std::move(message.payload)](ReplicaTask* task) {
          if (task != nullptr) task->OnMessage(from, payload);
        }};
  }
  return std::nullopt;
}

}  // namespace kv739::server
