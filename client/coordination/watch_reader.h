// A watch for programs: waits for the events of a kv::Watch, or calls back.
#ifndef KV739_CLIENT_COORDINATION_WATCH_READER_H_
#define KV739_CLIENT_COORDINATION_WATCH_READER_H_

#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "client/runtime/background.h"
#include "client/runtime/client.h"
#include "kv/watch/watch.h"

namespace kv739::client {

// Starts a watch whose requests `client` sends, each with `timeout_ms`.
absl::StatusOr<std::shared_ptr<kv::Watch>> OpenWatch(
    std::shared_ptr<Runtime> client, kv::WatchOptions options, int timeout_ms);

// Thread-safe. The calls are those of lib739kv.h.
class WatchReader : public std::enable_shared_from_this<WatchReader> {
 public:
  WatchReader(std::shared_ptr<Client> client, std::shared_ptr<kv::Watch> watch)
      : client_(std::move(client)), watch_(std::move(watch)) {}

  Outcome WaitForStart(Instant until);
  Outcome Next(Instant until, kv::WatchEvent* event);
  Outcome Notify(Task ready);
  std::string Cursor() const { return watch_->Cursor(); }
  void Cancel() { watch_->Close(); }
  // Also waits for a running callback, and prevents later ones.
  void Close();

  const Client* client() const { return client_.get(); }

 private:
  // Takes at most one event, or with a null `event` only looks for the start.
  Outcome Poll(kv::WatchEvent* event);
  Outcome Wait(Instant until, kv::WatchEvent* event);
  // Has Wake() called when the watch has news.
  void Arm(bool or_started);
  void Wake();

  const std::shared_ptr<Client> client_;
  const std::shared_ptr<kv::Watch> watch_;
  CallbackGate gate_;

  std::mutex mutex_;
  std::condition_variable woken_;
  uint64_t wakeups_ ABSL_GUARDED_BY(mutex_) = 0;
  bool start_seen_ ABSL_GUARDED_BY(mutex_) = false;
  Task ready_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_COORDINATION_WATCH_READER_H_
