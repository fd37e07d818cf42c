#ifndef KV739_CLIENT_RUNTIME_NOW_H_
#define KV739_CLIENT_RUNTIME_NOW_H_

#include <chrono>
#include <condition_variable>
#include <ctime>
#include <mutex>

#include "client/engine/timer_wheel.h"

namespace kv739::client {

// Counts the time that the host is suspended, as the servers' clocks go on.
inline Instant Now() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * 1000 * kMillisecond + now.tv_nsec / 1000;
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
  return changed->wait_for(*lock, std::chrono::microseconds(until - Now()),
                           holds);
}

}  // namespace kv739::client

#endif  // KV739_CLIENT_RUNTIME_NOW_H_
