#include "kv/watch/watch.h"

namespace kv739::kv {

absl::StatusOr<std::shared_ptr<Watch>> Watch::Open(WatchOptions options,
                                                   Execute execute) {
  auto watcher = Watcher::Create(std::move(options));
  if (!watcher.ok()) return watcher.status();
  std::shared_ptr<Watch> watch(
      new Watch(*std::move(watcher), std::move(execute)));
  watch->Proceed(std::unique_lock(watch->mutex_));
  return watch;
}

void Watch::Proceed(std::unique_lock<std::mutex> lock) {
  std::vector<Watcher::Call> calls;
  if (!closed_) calls = watcher_->TakeCalls();
  Callback ready;
  if (ready_ && (closed_ || watcher_->HasEvent() || watcher_->HasError() ||
                 (or_started_ && watcher_->started()))) {
    ready = std::exchange(ready_, nullptr);
  }
  lock.unlock();
  for (Watcher::Call& call : calls) {
    execute_(std::move(call.request),
             [weak = weak_from_this(), id = call.id](Result result) {
               const std::shared_ptr<Watch> self = weak.lock();
               if (self == nullptr) return;
               std::unique_lock held(self->mutex_);
               self->watcher_->OnResult(id, std::move(result));
               self->Proceed(std::move(held));
             });
  }
  if (ready) ready();
}

Watch::Batch Watch::Take(const Limits& limits) {
  Batch batch;
  std::unique_lock lock(mutex_);
  if (closed_) {
    batch.error = Failure(Code::kClosed, "the watch is closed");
    batch.ended = true;
    return batch;
  }
  size_t bytes = 0;
  while (batch.events.size() < limits.events && bytes < limits.bytes) {
    std::optional<WatchEvent> event = watcher_->Next();
    if (!event) break;
    bytes += event->key.size() + event->value.size();
    batch.events.push_back(*std::move(event));
  }
  if (batch.events.empty()) batch.error = watcher_->TakeError();
  batch.ended = batch.error && watcher_->ended();
  // The only event before the start is a reset, and a listing follows that.
  batch.started = watcher_->started() || watcher_->HasEvent();
  if (limits.cursor) batch.cursor = watcher_->Cursor();
  Proceed(std::move(lock));
  return batch;
}

void Watch::Notify(Callback ready, bool or_started) {
  std::unique_lock lock(mutex_);
  std::swap(ready_, ready);
  or_started_ = or_started;
  Proceed(std::move(lock));
}

size_t Watch::UnreadBytes() const {
  const std::lock_guard lock(mutex_);
  return watcher_->UnreadBytes();
}

std::string Watch::Cursor() const {
  const std::lock_guard lock(mutex_);
  return watcher_->Cursor();
}

void Watch::Close() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  Proceed(std::move(lock));
}

}  // namespace kv739::kv
