// Completes the result of a batch of gets, some of which wait for the disk. It
// is the sink of the batch and of those gets, whose tags are their positions.
// It sends one result once all have been answered. Threads: any.
#ifndef KV739_SERVER_HOST_BATCH_REPLY_H_
#define KV739_SERVER_HOST_BATCH_REPLY_H_

#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "kv/request/frames.h"
#include "server/base/operation.h"

namespace kv739::server {

// From this size on, a batch's result leaves out further gets.
inline constexpr size_t kBatchReplyBytes = 1 << 20;

class BatchReply final : public ReplySink {
 public:
  BatchReply(std::shared_ptr<ReplySink> sink, size_t gets)
      : sink_(std::move(sink)), open_(gets + 1) {}

  void Deliver(kv::Result reply) override {
    std::unique_lock lock(mutex_);
    if (reply.label.action == kv::Action::kReadBatch) {
      batch_ = std::move(reply);
    } else if (reply.ok() && gets_.size() < kBatchReplyBytes) {
      kv::AppendResult(reply, &gets_);
    }
    if (--open_ > 0) return;
    lock.unlock();
    batch_.value += gets_;
    sink_->Deliver(std::move(batch_));
    sink_->Flush();
  }
  void Flush() override {}

 private:
  const std::shared_ptr<ReplySink> sink_;
  std::mutex mutex_;  // guards what follows
  size_t open_;
  kv::Result batch_;
  std::string gets_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_BATCH_REPLY_H_
