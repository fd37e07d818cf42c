// Passes Redis batches from the leaders of a server to its Redis listener,
// which starts later and stops sooner than they do. Threads: any.
#ifndef KV739_SERVER_REQUEST_BATCH_INBOX_H_
#define KV739_SERVER_REQUEST_BATCH_INBOX_H_

#include <functional>
#include <mutex>
#include <utility>

#include "server/base/operation.h"

namespace kv739::server {

class BatchInbox {
 public:
  using Receiver = std::function<void(Operation)>;  // must not wait

  // After it returns, the previous one is not called. Null: there is none.
  void SetReceiver(Receiver receiver) {
    const std::lock_guard lock(mutex_);
    receiver_ = std::move(receiver);
  }
  // As HostOptions::take_redis_batch.
  bool Take(Operation* batch) {
    const std::lock_guard lock(mutex_);
    if (receiver_) receiver_(std::move(*batch));
    return receiver_ != nullptr;
  }

 private:
  std::mutex mutex_;
  Receiver receiver_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_BATCH_INBOX_H_
