// A mutex for long work in short pieces beside work that clients wait for.
//
// Whoever unlocks a std::mutex and locks it again at once is faster than the
// thread that it has woken, so on busy processors that one waits for all of the
// pieces. Here a waiter holds a turnstile, which each piece has to pass.
#ifndef KV739_KV_STORE_TURNSTILE_MUTEX_H_
#define KV739_KV_STORE_TURNSTILE_MUTEX_H_

#include <mutex>

namespace kv739::kv {

class TurnstileMutex {
 public:
  void lock() {
    if (!mutex_.try_lock()) Queue();
  }
  void unlock() { mutex_.unlock(); }

  // For a piece of long work: behind who waits already.
  [[nodiscard]] std::unique_lock<TurnstileMutex> LockInTurn() {
    Queue();
    return {*this, std::adopt_lock};
  }

 private:
  void Queue() {
    const std::lock_guard passing(turnstile_);
    mutex_.lock();
  }

  std::mutex turnstile_;
  std::mutex mutex_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_TURNSTILE_MUTEX_H_
