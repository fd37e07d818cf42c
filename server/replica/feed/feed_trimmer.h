// A leader's decision when to delete events, and how many to keep. The settings
// bound that, and so does the fullest disk of the group. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_FEED_FEED_TRIMMER_H_
#define KV739_SERVER_REPLICA_FEED_FEED_TRIMMER_H_

#include <cstdint>

#include "server/replica/replica_task.h"

namespace kv739::server {

class FeedTrimmer {
 public:
  explicit FeedTrimmer(TaskContext context) : context_(context) {}

  void Tick();

 private:
  uint64_t DiskBudget(uint64_t stored_bytes) const;

  TaskContext context_;
  uint64_t disk_budget_ = UINT64_MAX;
  uint64_t next_budget_nanos_ = 0;
  // Where the feed began when it last had twice its budget.
  kv::Version excess_after_ = UINT64_MAX;
  bool trimming_ = false;
  kv::Millis trimmed_at_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_FEED_TRIMMER_H_
