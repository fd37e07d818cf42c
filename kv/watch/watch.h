// A Watcher with the means to send its requests, for use from any thread. The
// client library and the front ends of the server share it.
#ifndef KV739_KV_WATCH_WATCH_H_
#define KV739_KV_WATCH_WATCH_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/watch/watcher.h"

namespace kv739::kv {

class Watch : public std::enable_shared_from_this<Watch> {
 public:
  // Sends a request with retries, and calls back once, now or on any thread.
  // The timeout must be the usual one plus request.wait_ms.
  using Execute =
      std::function<void(Request, absl::AnyInvocable<void(Result)>)>;
  using Callback = absl::AnyInvocable<void()>;

  struct Batch {
    std::vector<WatchEvent> events;
    // Only without events. Unless `ended`, the next Take() tries again.
    std::optional<Result> error;
    bool ended = false;
    bool started = false;  // see Watcher::started()
    std::string cursor;    // after the events, if Limits asks for it
  };
  struct Limits {
    size_t events = 1;
    size_t bytes = 1 << 20;  // the last event may exceed it
    bool cursor = false;
  };

  // Starts the watch without waiting. INVALID_ARGUMENT for a bad key or cursor.
  static absl::StatusOr<std::shared_ptr<Watch>> Open(WatchOptions options,
                                                     Execute execute);

  // Never waits.
  Batch Take(const Limits& limits);
  // Calls `ready` once, now or later, when Take() has an event or an error.
  // With `or_started`, also when the watch has started. It replaces an earlier
  // callback, which is then never called.
  void Notify(Callback ready, bool or_started = false);
  std::string Cursor() const;
  size_t UnreadBytes() const;
  // Take() then fails with Code::kClosed, and a waiting callback is called.
  void Close();

 private:
  Watch(std::unique_ptr<Watcher> watcher, Execute execute)
      : execute_(std::move(execute)), watcher_(std::move(watcher)) {}

  // Sends what the watcher needs and calls back if that is due.
  void Proceed(std::unique_lock<std::mutex> lock)
      ABSL_NO_THREAD_SAFETY_ANALYSIS;

  const Execute execute_;
  mutable std::mutex mutex_;
  const std::unique_ptr<Watcher> watcher_ ABSL_PT_GUARDED_BY(mutex_);
  Callback ready_ ABSL_GUARDED_BY(mutex_);
  bool or_started_ ABSL_GUARDED_BY(mutex_) = false;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_WATCH_H_
