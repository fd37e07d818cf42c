#include "server/frontend/redis/dispatcher_backend.h"

#include <utility>

#include "absl/time/clock.h"
#include "server/base/clock.h"

namespace kv739::redis {

// May outlive the backend, so it uses that only on the poller's thread. The
// poller wakes up once for all results that arrive during a turn.
class DispatcherBackend::Caller final : public server::ForwardedCaller {
 public:
  Caller(DispatcherBackend* backend, uint64_t id, bool is_read)
      : backend_(backend),
        poller_(backend->poller_),
        room_(backend->room_),
        id_(id),
        is_read_(is_read) {}

  void Deliver(kv::Result result) override {
    int64_t bytes = std::ssize(result.value);
    if (!is_read_ || bytes < int64_t{kv::kLargeValueBytes}) bytes = 0;
    if (bytes > 0 && room_->fetch_sub(bytes) < 0) {
      *room_ += std::exchange(bytes, 0);
      std::string().swap(result.value);  // assigning would keep its memory
      result = kv::Failure(kv::Code::kOverloaded,
                           "too many large values are being read; retry later",
                           kv::Subcode::kResultDropped);
    }
    poller_->Post([backend = backend_, id = id_, bytes,
                   result = std::move(result)]() mutable {
      if (bytes > 0) *backend->room_ += bytes;
      backend->OnResult(id, std::move(result));
    });
  }
  void Flush() override {}

 private:
  DispatcherBackend* const backend_;
  const std::shared_ptr<server::Poller> poller_;
  const std::shared_ptr<std::atomic<int64_t>> room_;
  const uint64_t id_;
  const bool is_read_;
};

void DispatcherBackend::Execute(const server::Sender& sender,
                                kv::Request request, absl::Duration time_left,
                                Done done) {
  if (!std::exchange(holds_, true)) dispatcher_->Hold(true);
  callbacks_.emplace(++last_id_, std::move(done));
  auto caller = std::make_shared<Caller>(this, last_id_, !request.IsWrite());
  dispatcher_->Execute(sender, server::Operation{std::move(request)},
                       std::move(caller), time_left);
}

void DispatcherBackend::ReadHere(const server::Sender& sender,
                                 kv::Request request, absl::Duration time_left,
                                 Done done) {
  server::Operation operation{request};
  operation.sink = std::make_shared<Caller>(this, ++last_id_, /*is_read=*/true);
  const uint64_t id = last_id_;
  if (!SubmitHere(sender, std::move(operation), time_left)) {
    return Execute(sender, std::move(request), time_left, std::move(done));
  }
  callbacks_[id] = [this, sender, request = std::move(request),
                    end = MonotonicTime() + time_left,
                    done = std::move(done)](kv::Result result) mutable {
    if (!IsOutage(result) || MonotonicTime() >= end) {
      return done(std::move(result));
    }
    Execute(
        sender, std::move(request), end - MonotonicTime(),
        [first = std::move(result),
         done = std::move(done)](kv::Result retried) mutable {
          // A retry with little time left cannot name the cause.
          const bool names_cause = first.code == kv::Code::kOverloaded;
          done(std::move(names_cause && IsOutage(retried) ? first : retried));
        });
  };
}

bool DispatcherBackend::SubmitHere(const server::Sender& sender,
                                   server::Operation&& operation,
                                   absl::Duration time_left) {
  operation.start_nanos = server::Clock::Real()->MonotonicNanos();
  operation.deadline_nanos =
      operation.start_nanos + absl::ToInt64Nanoseconds(time_left);
  server::Dispatcher::Batch batch;
  if (dispatcher_->Add(sender, std::move(operation), &batch)) return false;
  dispatcher_->Submit(&batch);
  return true;
}

void DispatcherBackend::OnResult(uint64_t id, kv::Result result) {
  dispatcher_->counts()->Add(server::FrontEnd::kRedis, result.code);
  auto callback = callbacks_.extract(id);
  callback.mapped()(std::move(result));
}

void DispatcherBackend::EndTurn() {
  while (!turn_tasks_.empty()) {
    for (Task& task : std::exchange(turn_tasks_, {})) task();
  }
  if (std::exchange(holds_, false)) dispatcher_->Hold(false);
}

void DispatcherBackend::DropCallbacks() {
  turn_tasks_.clear();
  std::exchange(callbacks_, {}).clear();
}

void DispatcherBackend::Post(Task task) { poller_->Post(std::move(task)); }

void DispatcherBackend::After(absl::Duration delay, Task task) {
  poller_->After(delay, std::move(task));
}

absl::Duration DispatcherBackend::MonotonicTime() const {
  return absl::Nanoseconds(server::Poller::NowNanos());
}

absl::Time DispatcherBackend::WallTime() const { return absl::Now(); }

}  // namespace kv739::redis
