// Estimates the memory that a server's views keep: write buffers that are
// already written out. A view keeps a span of all the bytes that the engine was
// given, and overlapping spans share their memory. Threads: any.
#ifndef KV739_SERVER_REPLICA_VIEW_VIEW_MEMORY_H_
#define KV739_SERVER_REPLICA_VIEW_VIEW_MEMORY_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "kv/store/engine.h"

namespace kv739::server {

class ViewMemory {
 public:
  struct Span {
    uint64_t begin = 0;
    uint64_t end = 0;  // kv::Engine::written_bytes()
  };

  explicit ViewMemory(const kv::Engine* engine) : engine_(*engine) {}

  // For a view that is made now. It counts as long as the result lives.
  std::shared_ptr<const Span> Add() {
    const std::lock_guard lock(mutex_);
    std::erase_if(spans_, [](const auto& span) { return span.expired(); });
    auto span = std::make_shared<const Span>(Buffered());
    spans_.push_back(span);
    return span;
  }

  uint64_t bytes() const {
    const std::lock_guard lock(mutex_);
    uint64_t sum = 0;
    uint64_t counted_from = Buffered().begin;
    for (auto older = spans_.rbegin(); older != spans_.rend(); ++older) {
      const std::shared_ptr<const Span> span = older->lock();
      if (span == nullptr || span->begin >= counted_from) continue;
      sum += std::min(span->end, counted_from) - span->begin;
      counted_from = span->begin;
    }
    return sum;
  }

 private:
  Span Buffered() const {
    const uint64_t end = engine_.written_bytes();
    return {end - std::min(end, engine_.buffered_bytes()), end};
  }

  const kv::Engine& engine_;
  mutable std::mutex mutex_;                      // guards spans_
  std::vector<std::weak_ptr<const Span>> spans_;  // oldest first
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_VIEW_VIEW_MEMORY_H_
