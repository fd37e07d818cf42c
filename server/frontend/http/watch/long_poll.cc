#include "server/frontend/http/watch/long_poll.h"

#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "raft/planted.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/watch/event_json.h"
#include "server/frontend/http/watch/watch_source.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

constexpr absl::Duration kDefaultPollWait = absl::Seconds(30);
// For the first response of all groups. Otherwise the nearest would always win.
constexpr absl::Duration kGatherTime = absl::Milliseconds(500);
constexpr size_t kDefaultPollEvents = 1000;
constexpr size_t kMaxListingBytes = 8 << 20;

class LongPoll final : public http::Producer {
 public:
  LongPoll(WatchQuery query, kv::Watch::Execute execute,
           std::shared_ptr<http::MemoryBudget> memory)
      : query_(std::move(query)),
        execute_(std::move(execute)),
        memory_(std::move(memory)) {}

  void Start(std::function<void()> wake) override {
    opened_ =
        source_.Open(query_.options, std::move(execute_), std::move(wake));
  }

  Step Next(bool last) override {
    if (!opened_.ok()) return {BadRequest(opened_)};
    const bool confirmed = source_.confirmed();
    const absl::Time now = server::MonotonicTime();
    if ((!confirmed || source_.joining()) && !last &&
        !query_.options.cursor.empty() && now < gather_until_ &&
        !KV739_PLANTED(W9_poll_takes_the_first_group)) {
      if (const auto error = source_.Take(0).error) return {Failure(*error)};
      // Only once: an event that is not taken would wake it again and again.
      if (!std::exchange(gathering_, true)) source_.Await();
      return {.wait = gather_until_ - now};
    }
    if (auto error = Collect()) return {std::move(error)};
    const bool quiet = confirmed && !cursor_.empty();
    const bool has_news = !events_.empty() || query_.options.cursor.empty();
    if (!cursor_.empty() && has_news) return {Answer()};
    const absl::Time until = quiet ? until_ : until_ + kWatchStartTime;
    if (last || now >= until) {
      return {quiet ? Answer() : last ? Stopping() : WatchStartTimedOut()};
    }
    source_.Await();
    return {.wait = until - now};
  }

 private:
  // Takes the events that have arrived; returns the response to a failure.
  std::optional<http::Response> Collect() {
    for (;;) {
      kv::Watch::Batch batch =
          source_.Take(query_.limit.value_or(kDefaultPollEvents));
      if (batch.error) return Failure(*batch.error);
      for (kv::WatchEvent& event : batch.events) {
        absl::StrAppend(&events_, events_.empty() ? "" : ",",
                        absl::StripSuffix(EncodeEvent(std::move(event))->bytes,
                                          kEndOfEvent));
      }
      cursor_ = std::move(batch.cursor);
      if (!cursor_.empty() || batch.events.empty()) return std::nullopt;
      if (auto error = ChargeListing()) return error;
    }
  }

  std::optional<http::Response> ChargeListing() {
    if (events_.size() > kMaxListingBytes) {
      return http::Error(400, "listing_too_long",
                         absl::StrCat("a listing in a long poll is limited to ",
                                      kMaxListingBytes, " bytes"),
                         "use a longer prefix, or server-sent events (Accept: "
                         "text/event-stream)");
    }
    if (events_.size() <= http::kUncountedBytes ||
        memory_->TryGrow(&lease_, events_.size())) {
      return std::nullopt;
    }
    return Failure(
        kv::Failure(kv::Code::kOverloaded,
                    "too many large responses are waiting to be sent"));
  }

  http::Response Answer() const {
    return JsonTextAnswer(absl::StrCat(
        "{\"events\":[", events_, "],\"cursor\":", JsonText(cursor_), "}"));
  }

  const WatchQuery query_;
  kv::Watch::Execute execute_;  // until Start()
  const std::shared_ptr<http::MemoryBudget> memory_;
  const absl::Time until_ =
      server::MonotonicTime() + query_.wait.value_or(kDefaultPollWait);
  const absl::Time gather_until_ = server::MonotonicTime() + kGatherTime;
  bool gathering_ = false;
  WatchSource source_;
  absl::Status opened_;
  std::string events_;               // as JSON, with commas
  http::MemoryBudget::Lease lease_;  // for events_
  std::string cursor_;               // after events_
};

}  // namespace

std::shared_ptr<http::Producer> MakeLongPoll(
    WatchQuery query, kv::Watch::Execute execute,
    std::shared_ptr<http::MemoryBudget> memory) {
  return std::make_shared<LongPoll>(std::move(query), std::move(execute),
                                    std::move(memory));
}

}  // namespace kv739::http_frontend
