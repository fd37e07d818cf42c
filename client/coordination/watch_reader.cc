#include "client/coordination/watch_reader.h"

#include <atomic>
#include <variant>

#include "client/runtime/now.h"

namespace kv739::client {
namespace {

// Not retried once its watch is freed.
class WatchOperation : public BackgroundOperation {
 public:
  WatchOperation(kv::Request r, Instant end, Done done,
                 std::weak_ptr<const void> watch)
      : BackgroundOperation(std::move(r), end, std::move(done)),
        watch_(std::move(watch)) {}

  bool IsAbandoned() const override { return watch_.expired(); }

 private:
  const std::weak_ptr<const void> watch_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<kv::Watch>> OpenWatch(
    std::shared_ptr<Runtime> client, kv::WatchOptions options, int timeout_ms) {
  options.in_namespace = client->has_namespace();
  options.pages = client->pages();
  const auto resolved =
      std::make_shared<std::atomic<bool>>(!options.in_namespace);
  return kv::Watch::Open(
      std::move(options),
      [client = std::move(client), timeout_ms, resolved,
       alive = std::make_shared<std::monostate>()](
          kv::Request request, absl::AnyInvocable<void(kv::Result)> done) {
        const Instant deadline =
            client->DeadlineIn(timeout_ms) + request.wait_ms * kMillisecond;
        const auto operation = std::make_shared<WatchOperation>(
            std::move(request), deadline,
            [resolved, done = std::move(done)](Operation& ended) mutable {
              if (!ended.has_full_keys && ended.result.ok()) {
                ended.result.value = ended.request.key;
                *resolved = true;
              }
              done(std::move(ended.result));
            },
            alive);
        operation->has_full_keys = *resolved;
        SubmitOrFinish(client.get(), operation);
      });
}

Outcome WatchReader::WaitForStart(Instant until) {
  return Wait(until, nullptr);
}

Outcome WatchReader::Next(Instant until, kv::WatchEvent* event) {
  return Wait(until, event);
}

Outcome WatchReader::Poll(kv::WatchEvent* event) {
  if (client_->closed()) return ClientClosed();
  if (event == nullptr) {
    const std::lock_guard lock(mutex_);
    if (start_seen_) return {};
  }
  kv::Watch::Batch batch = watch_->Take({.events = event == nullptr ? 0U : 1U});
  const bool started = batch.started || !batch.events.empty();
  if (started) {
    const std::lock_guard lock(mutex_);
    start_seen_ = true;
  }
  if (event == nullptr && started) return {};
  if (batch.error) return OutcomeOf(*batch.error);
  if (event == nullptr || batch.events.empty()) return {KV739_PENDING};
  *event = std::move(batch.events.front());
  return {};
}

Outcome WatchReader::Wait(Instant until, kv::WatchEvent* event) {
  while (true) {
    Outcome outcome = Poll(event);
    if (outcome.code != KV739_PENDING || Now() >= until) return outcome;
    std::unique_lock lock(mutex_);
    const uint64_t seen = wakeups_;
    const bool or_started = event == nullptr || !start_seen_;
    lock.unlock();
    Arm(or_started);
    lock.lock();
    WaitUntil(&woken_, &lock, until, [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
      return wakeups_ != seen;
    });
  }
}

Outcome WatchReader::Notify(Task ready) {
  if (client_->closed()) return ClientClosed();
  bool or_started = false;
  {
    const std::lock_guard lock(mutex_);
    ready_ = std::move(ready);
    or_started = !start_seen_;
  }
  Arm(or_started);
  return {};
}

void WatchReader::Arm(bool or_started) {
  watch_->Notify(
      [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->Wake();
      },
      or_started);
}

void WatchReader::Wake() {
  Task ready;
  {
    const std::lock_guard lock(mutex_);
    ++wakeups_;
    ready = std::exchange(ready_, nullptr);
  }
  woken_.notify_all();
  if (!ready) return;
  RunAsCallback(client_.get(), [self = shared_from_this(),
                                ready = std::move(ready)]() mutable {
    self->gate_.Call(ready);
  });
}

void WatchReader::Close() {
  gate_.Close();
  Cancel();
}

}  // namespace kv739::client
