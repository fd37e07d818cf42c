// Threads that wait for their calls, of which up to 32 are woken by one system
// call. Woken one by one, each takes the processor from whoever wakes the next.
#ifndef KV739_CLIENT_RUNTIME_WAKE_UP_H_
#define KV739_CLIENT_RUNTIME_WAKE_UP_H_

#include <atomic>
#include <cstdint>

#include "client/engine/timer_wheel.h"

namespace kv739::client {

// Given once, by any thread, to the thread that has made it.
class WakeUp {
 public:
  WakeUp();
  void Give();
  bool given() const { return state_.load() == State::kGiven; }
  // Returns when it is given, or at `until`. May be repeated.
  void Wait(Instant until = kNever);

  // What this thread gives while one of these lives wakes at its end.
  class Together {
   public:
    Together();
    ~Together();
    Together(const Together&) = delete;
    Together& operator=(const Together&) = delete;
  };

 private:
  enum class State { kNew, kAwaited, kGiven };

  const uint32_t seat_;  // of the thread: a futex, and a bit of its mask
  std::atomic<State> state_ = State::kNew;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_RUNTIME_WAKE_UP_H_
