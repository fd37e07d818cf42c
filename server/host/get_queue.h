// Confirmed gets of one loop that wait for a reader thread, oldest first, in
// batches that can be read together. Any thread.
#ifndef KV739_SERVER_HOST_GET_QUEUE_H_
#define KV739_SERVER_HOST_GET_QUEUE_H_

#include <cstddef>
#include <deque>
#include <mutex>
#include <optional>

#include "server/base/operation.h"
#include "server/replica/turn.h"

namespace kv739::server {

class GetQueue {
 public:
  // Beyond it a get is rejected as overloaded.
  static constexpr size_t kMaxWaiting = 16384;

  // `batch_size` is at most kv::kMaxReadTogether.
  explicit GetQueue(size_t batch_size) : batch_size_(batch_size) {}

  // `get` is one of `ready.reads`.
  void Add(const ReadyReads& ready, Operation get, Turn& turn);
  std::optional<ReadyReads> Take();
  bool waiting() const;
  // Rejects what waits and all that comes.
  void Close(Turn& turn);

 private:
  const size_t batch_size_;
  mutable std::mutex mutex_;  // guards what follows
  std::deque<ReadyReads> batches_;
  size_t gets_ = 0;
  bool closed_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_GET_QUEUE_H_
