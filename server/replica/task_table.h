// The registered replica tasks, and which entries and messages each one gets.
#ifndef KV739_SERVER_REPLICA_TASK_TABLE_H_
#define KV739_SERVER_REPLICA_TASK_TABLE_H_

#include <cstddef>
#include <deque>
#include <optional>

#include "absl/types/span.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

absl::Span<const TaskType* const> TaskTypes();

// The first entries that can be applied together.
struct ApplyBatch {
  size_t count = 0;
  const TaskType* task = nullptr;  // owns the only entry
  size_t weight = 0;  // about how many keys; only the last entry passes `limit`
};
ApplyBatch NextBatch(const std::deque<raft::Entry>& entries, size_t limit);

// None if no task takes the message.
std::optional<TaskCall> RouteToTask(raft::NodeId from, NodeMessage message);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TASK_TABLE_H_
