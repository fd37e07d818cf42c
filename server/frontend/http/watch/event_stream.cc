#include "server/frontend/http/watch/event_stream.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/watch/event_json.h"
#include "server/frontend/http/watch/watch_source.h"

namespace kv739::http_frontend {
namespace {

// Proxies close connections that are quiet for 30 or 60 s.
constexpr absl::Duration kKeepAliveTime = absl::Seconds(15);
constexpr absl::Duration kPauseAfterError = absl::Seconds(1);
// So that chunks of small events need no memory budget.
constexpr size_t kEventChunkBytes = http::kUncountedBytes / 2;

http::Response EventStreamHead() {
  http::Response response;
  response.content_type = "text/event-stream";
  response.headers.emplace_back("X-Accel-Buffering", "no");  // for nginx
  response.streams = true;
  return response;
}

class EventStream final : public http::Producer {
 public:
  EventStream(WatchQuery query, kv::Watch::Execute execute)
      : query_(std::move(query)), execute_(std::move(execute)) {}

  void Start(std::function<void()> wake) override {
    opened_ =
        source_.Open(query_.options, std::move(execute_), std::move(wake));
  }

  Step Next(bool last) override {
    if (!opened_.ok()) return {BadRequest(opened_)};
    const absl::Time now = server::MonotonicTime();
    const bool confirmed = source_.confirmed();
    Step step;
    std::optional<kv::Result> error;
    if (now >= resume_at_) error = Collect(&step);
    if (!begun_) {
      if (step.chunk.empty() && error) return {Failure(*error)};
      if (step.chunk.empty() && !confirmed) return AwaitStart(now, last);
      Begin(&step);
    }
    if (error) {
      // The body of an error ends with a newline.
      absl::StrAppend(&step.chunk, "event: ", step.ends ? "error" : "warning",
                      "\ndata: ", Failure(*error).body, "\n");
      resume_at_ = now + kPauseAfterError;
    }
    step.ends = step.ends || last || now >= until_ || events_left_ == 0;
    if (step.chunk.empty() && now >= keep_alive_at_) {
      step.chunk = absl::StrCat(": keep-alive\n", IdLine(), "\n");
    }
    if (!step.chunk.empty()) keep_alive_at_ = now + kKeepAliveTime;
    step.wait = std::min(keep_alive_at_, until_) - now;
    if (now < resume_at_) {
      step.wait = std::min(step.wait, resume_at_ - now);
    } else if (step.chunk.empty()) {
      source_.Await();
    }
    return step;
  }

 private:
  // One event at a time, since each needs its cursor. Returns a failure.
  std::optional<kv::Result> Collect(Step* step) {
    while (step->chunk.size() < kEventChunkBytes && events_left_ > 0) {
      kv::Watch::Batch batch = source_.Take(1);
      cursor_ = std::move(batch.cursor);
      step->ends = batch.ended;
      if (batch.events.empty()) return std::move(batch.error);
      --events_left_;
      step->chunk += IdLine() + "data: ";
      auto json = EncodeEvent(std::move(batch.events.front()));
      if (json->bytes.size() > kEventChunkBytes) {
        step->shared = std::move(json);
        break;
      }
      step->chunk += json->bytes;
    }
    return std::nullopt;
  }

  Step AwaitStart(absl::Time now, bool last) {
    if (last) return {Stopping()};
    if (now >= since_ + kWatchStartTime) return {WatchStartTimedOut()};
    source_.Await();
    return {.wait = since_ + kWatchStartTime - now};
  }

  void Begin(Step* step) {
    begun_ = true;
    step->response = EventStreamHead();
    if (query_.restarts_listing) {
      step->chunk.insert(
          0, absl::StrCat(
                 "id: ", kListingId, "\ndata: ",
                 EncodeEvent({.kind = kv::WatchEvent::Kind::kReset})->bytes));
    }
  }

  std::string IdLine() const {
    return absl::StrCat("id: ", cursor_.empty() ? kListingId : cursor_, "\n");
  }

  const WatchQuery query_;
  kv::Watch::Execute execute_;  // until Start()
  const absl::Time since_ = server::MonotonicTime();
  const absl::Time until_ =
      since_ + query_.wait.value_or(absl::InfiniteDuration());
  size_t events_left_ = query_.limit.value_or(SIZE_MAX);
  WatchSource source_;
  absl::Status opened_;
  bool begun_ = false;
  std::string cursor_;
  // At once, so that a client that sees no event has a cursor too.
  absl::Time keep_alive_at_ = since_;
  absl::Time resume_at_ = since_;
};

}  // namespace

std::shared_ptr<http::Producer> MakeEventStream(WatchQuery query,
                                                kv::Watch::Execute execute) {
  return std::make_shared<EventStream>(std::move(query), std::move(execute));
}

}  // namespace kv739::http_frontend
