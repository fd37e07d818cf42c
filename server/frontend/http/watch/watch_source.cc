#include "server/frontend/http/watch/watch_source.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <set>
#include <utility>

#include "kv/request/feed.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {
namespace {

constexpr absl::Duration kShortestPoll = absl::Milliseconds(100);

bool AsksForChanges(const kv::Request& request) {
  const auto* feed = request.As<kv::FeedRequest>();
  return feed != nullptr && feed->mode == kv::FeedRequest::Mode::kChanges;
}

bool JoinsGroup(const kv::Request& request) {
  const auto* feed = request.As<kv::FeedRequest>();
  return feed != nullptr && feed->after == kv::kNotJoined;
}

}  // namespace

// Threads: any.
class WatchSource::Polls {
 public:
  // True for the first poll of a group, which does not wait. Later ones wait no
  // longer than the watch has existed, because they outlive it: a busy client
  // opens hundreds of watches per second.
  bool Prepare(kv::Request* request) {
    if (!AsksForChanges(*request)) return false;
    const absl::Duration age =
        std::max(server::MonotonicTime() - opened_, kShortestPoll);
    request->wait_ms = static_cast<uint32_t>(
        std::min<int64_t>(request->wait_ms, absl::ToInt64Milliseconds(age)));
    const std::lock_guard lock(mutex_);
    if (!asked_.insert(request->group).second) return false;
    request->wait_ms = 0;
    return true;
  }
  void OnFirstResult() {
    const std::lock_guard lock(mutex_);
    if (++results_ == asked_.size()) confirmed_ = true;
  }
  bool confirmed() const {
    const std::lock_guard lock(mutex_);
    return confirmed_;
  }

  std::atomic<size_t> joins = 0;  // in flight

 private:
  const absl::Time opened_ = server::MonotonicTime();
  mutable std::mutex mutex_;  // guards what follows
  std::set<raft::GroupId> asked_;
  size_t results_ = 0;
  bool confirmed_ = false;
};

http::Response WatchStartTimedOut() {
  return Failure(kv::Failure(
      kv::Code::kTimeout, "timed out starting the watch or listing its keys"));
}

absl::Status WatchSource::Open(kv::WatchOptions options,
                               kv::Watch::Execute execute,
                               std::function<void()> wake) {
  wake_ = std::move(wake);
  polls_ = std::make_shared<Polls>();
  auto watch = kv::Watch::Open(
      std::move(options),
      [execute = std::move(execute), polls = polls_, wake = wake_](
          kv::Request request, absl::AnyInvocable<void(kv::Result)> done) {
        if (polls->Prepare(&request)) {
          done = [polls, wake,
                  inner = std::move(done)](kv::Result result) mutable {
            inner(std::move(result));
            polls->OnFirstResult();
            if (polls->confirmed()) wake();
          };
        } else if (JoinsGroup(request)) {
          ++polls->joins;
          done = [polls, wake,
                  inner = std::move(done)](kv::Result result) mutable {
            inner(std::move(result));
            if (--polls->joins == 0) wake();
          };
        }
        execute(std::move(request), std::move(done));
      });
  if (!watch.ok()) return watch.status();
  watch_ = *std::move(watch);
  return absl::OkStatus();
}

bool WatchSource::confirmed() const { return polls_->confirmed(); }
bool WatchSource::joining() const { return polls_->joins > 0; }

}  // namespace kv739::http_frontend
