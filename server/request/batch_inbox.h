// Passes Redis batches from the leaders of a server to its Redis service,
// which starts later and stops sooner than they do. Threads: any.
#ifndef KV739_SERVER_REQUEST_BATCH_INBOX_H_
#define KV739_SERVER_REQUEST_BATCH_INBOX_H_

#include <mutex>
#include <utility>

#include "server/base/operation.h"

namespace kv739::server {

class BatchInbox {
 public:
  class Receiver {
   public:
    virtual ~Receiver() = default;
    virtual void Take(Operation batch) = 0;  // must not wait
  };

  // After it returns, the previous one is not called. Null: there is none.
  void SetReceiver(Receiver* receiver) {
    const std::lock_guard lock(mutex_);
    receiver_ = receiver;
  }
  // As HostOptions::take_redis_batch.
  bool Take(Operation* batch) {
    const std::lock_guard lock(mutex_);
    if (receiver_ != nullptr) receiver_->Take(std::move(*batch));
    return receiver_ != nullptr;
  }

 private:
  std::mutex mutex_;
  Receiver* receiver_ = nullptr;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_BATCH_INBOX_H_
