// absl::Notification, but for its waits with an end: those of Debian's abseil
// go by the time of day, and last an hour longer when the clock is set back by
// one.
#ifndef KV739_SERVER_NOTIFICATION_H_
#define KV739_SERVER_NOTIFICATION_H_

#include <algorithm>
#include <condition_variable>
#include <mutex>

#include "absl/time/time.h"

namespace kv739::server {

// Any thread.
class Notification {
 public:
  Notification() = default;
  Notification(const Notification&) = delete;
  Notification& operator=(const Notification&) = delete;
  // Notify() has left by then.
  ~Notification() { const std::lock_guard lock(mutex_); }

  void Notify() {
    const std::lock_guard lock(mutex_);
    notified_ = true;
    changed_.notify_all();
  }
  bool HasBeenNotified() const {
    const std::lock_guard lock(mutex_);
    return notified_;
  }
  // False: the time was over first.
  bool WaitForNotificationWithTimeout(absl::Duration timeout) const {
    const auto time =
        absl::ToChronoMicroseconds(std::min(timeout, absl::Hours(24 * 365)));
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, time, [this] { return notified_; });
  }

 private:
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  bool notified_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NOTIFICATION_H_
