#ifndef KV739_CLIENT_NOW_H_
#define KV739_CLIENT_NOW_H_

#include <chrono>
#include <condition_variable>
#include <mutex>

#include "client/timer_wheel.h"

namespace kv739::client {

inline Instant Now() {
  return std::chrono::duration_cast<std::chrono::microseconds>(
             std::chrono::steady_clock::now().time_since_epoch())
      .count();
}

// Returns false if `holds` is still false at `until`, which may be kNever.
template <typename Predicate>
bool WaitUntil(std::condition_variable* changed,
               std::unique_lock<std::mutex>* lock, Instant until,
               Predicate holds) {
  if (until == kNever) {
    changed->wait(*lock, holds);
    return true;
  }
  const std::chrono::steady_clock::time_point end(
      (std::chrono::microseconds(until)));
  return changed->wait_until(*lock, end, holds);
}

}  // namespace kv739::client

#endif  // KV739_CLIENT_NOW_H_
