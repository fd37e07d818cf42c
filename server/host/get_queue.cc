#include "server/host/get_queue.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

constexpr char kGetQueueClosed[] = "the server is stopping";

}  // namespace

void GetQueue::Add(const ReadyReads& ready, Operation get, Turn& turn) {
  const std::lock_guard lock(mutex_);
  if (closed_) return turn.Reject(get, kv::Code::kUnavailable, kGetQueueClosed);
  if (gets_ >= kMaxWaiting) {
    return turn.Reject(get, kv::Code::kOverloaded,
                       absl::StrCat("more than ", kMaxWaiting,
                                    " reads are waiting for the disk or for "
                                    "large values; retry later"));
  }
  if (batches_.empty() || batches_.back().machine != ready.machine ||
      batches_.back().reloads != ready.reloads ||
      batches_.back().slots != ready.slots ||
      batches_.back().reads.size() == batch_size_) {
    batches_.push_back({.machine = ready.machine,
                        .slots = ready.slots,
                        .reloads = ready.reloads});
  }
  ReadyReads& batch = batches_.back();
  // No get of the batch began after the latest of their times.
  batch.now = std::max(batch.now, ready.now);
  batch.removals_pending = batch.removals_pending || ready.removals_pending;
  batch.reads.push_back(std::move(get));
  ++gets_;
}

std::optional<ReadyReads> GetQueue::Take() {
  const std::lock_guard lock(mutex_);
  if (batches_.empty()) return std::nullopt;
  ReadyReads batch = std::move(batches_.front());
  batches_.pop_front();
  gets_ -= batch.reads.size();
  return batch;
}

bool GetQueue::waiting() const {
  const std::lock_guard lock(mutex_);
  return gets_ > 0;
}

void GetQueue::Close(Turn& turn) {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  for (ReadyReads& batch : batches_) {
    for (Operation& get : batch.reads) {
      turn.Reject(get, kv::Code::kUnavailable, kGetQueueClosed);
    }
  }
  batches_.clear();
  gets_ = 0;
}

}  // namespace kv739::server
