// Carries a request to reload the TLS files (SIGHUP) to the SecurityMonitor. A
// request that comes before the monitor exists is kept for it.
//
// Threads: any; one waits.
#ifndef KV739_SERVER_BASE_RELOAD_TRIGGER_H_
#define KV739_SERVER_BASE_RELOAD_TRIGGER_H_

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

namespace kv739::server {

class ReloadTrigger {
 public:
  void Request() {
    const std::lock_guard lock(mutex_);
    requested_ = true;
    changed_.notify_one();
  }
  // Consumes a request; false if none comes within `timeout`.
  bool Wait(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, timeout, [this] { return requested_; });
    return std::exchange(requested_, false);
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool requested_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_RELOAD_TRIGGER_H_
