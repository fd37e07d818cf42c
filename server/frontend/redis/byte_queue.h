// Bytes that wait to be parsed or sent. Memory is freed as they are removed.
#ifndef KV739_SERVER_FRONTEND_REDIS_BYTE_QUEUE_H_
#define KV739_SERVER_FRONTEND_REDIS_BYTE_QUEUE_H_

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace kv739::redis {

class ByteQueue {
 public:
  bool empty() const { return size_ == 0; }
  size_t size() const { return size_; }

  void Append(std::string bytes) {
    if (bytes.empty()) return;
    size_ += bytes.size();
    if (!chunks_.empty() &&
        chunks_.back().size() + bytes.size() <= kChunkBytes) {
      chunks_.back() += bytes;
    } else {
      chunks_.push_back(std::move(bytes));
    }
  }

  // Some of the first bytes. The queue is not empty.
  absl::string_view Front() const {
    return absl::string_view(chunks_.front()).substr(offset_);
  }
  // Describes the first bytes in `room`, and returns the part that it used.
  absl::Span<const iovec> Front(absl::Span<iovec> room) {
    const size_t count = std::min(room.size(), chunks_.size());
    for (size_t i = 0; i < count; ++i) {
      const size_t skipped = i == 0 ? offset_ : 0;
      room[i] = {chunks_[i].data() + skipped, chunks_[i].size() - skipped};
    }
    return room.first(count);
  }

  void RemoveFront(size_t count) {
    size_ -= count;
    offset_ += count;
    while (!chunks_.empty() && offset_ >= chunks_.front().size()) {
      offset_ -= chunks_.front().size();
      chunks_.pop_front();
    }
  }
  // Frees the removed part of a large first chunk once that is half of it.
  void Shrink() {
    if (offset_ <= kChunkBytes || 2 * offset_ < chunks_.front().size()) return;
    std::string(Front()).swap(chunks_.front());
    offset_ = 0;
  }
  void Clear() { RemoveFront(size_); }

 private:
  static constexpr size_t kChunkBytes = 32 << 10;

  std::deque<std::string> chunks_;
  size_t offset_ = 0;  // in the first chunk
  size_t size_ = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_BYTE_QUEUE_H_
