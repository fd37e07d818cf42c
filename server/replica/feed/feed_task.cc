#include "server/replica/feed/feed_task.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/replica/feed/feed_trimmer.h"
#include "server/replica/feed/recent_events.h"
#include "server/replica/feed/stored_feed_reader.h"
#include "server/replica/feed/watch_interests.h"

namespace kv739::server {
namespace {

// Events that one turn examines for watchers.
constexpr size_t kWatchBytesOfTurn = 4 << 20;
constexpr size_t kBytesOfWatchRequest = 1024;
// Events stay in memory for this long after the last request.
constexpr uint64_t kKeepEventsNanos = 30'000'000'000;
constexpr size_t kMaxIdleInterests = 4096;

class FeedTask final : public ReplicaTask {
 public:
  explicit FeedTask(TaskContext context) : context_(context) {}

  void OnRequest(Operation operation) override {
    if (!responder_.Begin(operation)) {
      return context_.Answer(
          operation,
          kv::Failure(kv::Code::kOverloaded,
                      absl::StrCat("more than ", kMaxWatchRequests,
                                   " watch requests wait in this group")));
    }
    auto request = std::make_unique<WatchRequest>();
    const kv::FeedRequest feed = *operation.As<kv::FeedRequest>();
    request->feed = feed;
    request->filter = {operation.key, feed.exact,
                       kv::OnlySlotOf(context_.map()->slot_function,
                                      operation.key, feed.exact),
                       feed.arrival, operation.key_kinds()};
    if (feed.for_backup) request->filter.slot.reset();
    request->searched = feed.after;
    last_request_nanos_ = context_.turn().now_nanos;
    request->until_nanos =
        last_request_nanos_ + uint64_t{operation.wait_ms} * 1'000'000;
    request->operation = std::move(operation);
    runnable_.push_back(std::move(request));
    Wake();
  }

  void Tick() override {
    const uint64_t now = context_.turn().now_nanos;
    subscriber_.NoteVacancy();
    if (now > swept_nanos_ + kKeepEventsNanos) DropUnusedInterests(now);
    if (responder_.open() > 0) {
      subscriber_.SettleAll();
      TakeInEvents();
      waiters_.TakeUntil(now, last_version(), &runnable_);
      if (!runnable_.empty()) Wake();
    } else if (feed().keeps_events() &&
               now - last_request_nanos_ > kKeepEventsNanos) {
      interests_.size() == 0 ? DropEvents() : recent_.Shrink(0);
    }
    stored_.EndOverdue(now);
    if (responder_.Serves()) trimmer_.Tick();
  }

  void OnProgress() override {
    subscriber_.NoteVacancy();
    if (responder_.open() == 0 && !feed().keeps_events()) return;
    subscriber_.SettleAll();
    TakeInEvents();
    if (!runnable_.empty()) Wake();
  }

  void Advance() override {
    if (responder_.open() == 0) return;
    TakeInEvents();
    if (responder_.UpdateTopology()) {
      waiters_.TakeUntil(UINT64_MAX, last_version(), &runnable_);
    }
    // A new leader answers when it has applied what its predecessors did.
    if (!responder_.stopped() && context_.core().IsLeader() &&
        !context_.ready())
      return Wake();
    size_t bytes = 0;
    while (!runnable_.empty()) {
      if (bytes >= kWatchBytesOfTurn && context_.turn().may_wait) {
        return context_.Yield(this);
      }
      WatchPointer request = std::move(runnable_.front());
      runnable_.pop_front();
      bytes += kBytesOfWatchRequest + Serve(std::move(request));
    }
    recent_.Shrink(context_.options().feed.memory_bytes);
  }

  void OnRoleChanged(bool leads) override {
    if (!leads) RejectAll();
  }
  void Stop() override {
    responder_.Stop();
    RejectAll();
  }
  bool Busy() const override { return responder_.open() > 0; }

  void AddStats(ReplicaStats* stats) const override {
    stats->data_model.subscriptions = feed().table().subscriptions().size();
    stats->data_model.feed_bytes = feed().table().StoredBytes(feed().size());
    stats->data_model.watch_waiters = responder_.open();
  }

 private:
  using Mode = kv::FeedRequest::Mode;

  const kv::FeedWriter& feed() const { return context_.machine().feed(); }
  kv::Version last_version() const { return context_.machine().last_version(); }

  // ---- events ----

  void TakeInEvents() {
    if (!feed().keeps_events()) {
      // The first request, or events are missing.
      context_.KeepEvents(true);
      recent_.Restart(last_version());
      interests_.Restart(last_version());
      return waiters_.TakeUntil(UINT64_MAX, 0, &runnable_);
    }
    // Requests that are runnable may still need the oldest events.
    const uint64_t limit = context_.options().feed.memory_bytes;
    recent_.Shrink(runnable_.empty() ? limit : 2 * limit);
    for (kv::StoredEvent& stored : context_.TakeEvents()) {
      const kv::Version serial = stored.serial;
      const kv::FeedEvent& event = recent_.Add(std::move(stored));
      interests_.OnEvent(serial, event);
      waiters_.OnEvent(serial, event, &runnable_);
    }
  }

  // While its interest is known, a quiet cursor outlasts the trims that the
  // events of other keys cause.
  void DropUnusedInterests(uint64_t now) {
    const uint64_t kept_nanos =
        interests_.size() > kMaxIdleInterests ||
                KV739_PLANTED(W7_busy_prefix_ends_quiet_cursors)
            ? kKeepEventsNanos
            : std::max(kKeepEventsNanos,
                       context_.options().feed.keep_ms * uint64_t{1'000'000});
    interests_.DropUnusedSince(now - std::min(now, kept_nanos));
    swept_nanos_ = now;
  }

  void DropEvents() {
    context_.KeepEvents(false);
    recent_.Restart(0);
    interests_.Restart(0);
  }

  // ---- requests ----

  // Returns the bytes of events that it examined.
  size_t Serve(WatchPointer request) {
    const kv::FeedRequest& asked = request->feed;
    if (!responder_.Serves()) {
      responder_.Reject(std::move(request));
    } else if (kv::GenerationsDiffer(asked.generation,
                                     responder_.topology().generation)) {
      responder_.Gone(std::move(request),
                      "the cursor is from an earlier cluster");
    } else if (asked.mode == Mode::kDescribe) {
      responder_.Answer(std::move(request), {});
    } else if (asked.mode == Mode::kChanges) {
      return ServeChanges(std::move(request));
    } else if (context_.turn().now_nanos < request->until_nanos) {
      waiters_.Add(std::move(request));
    } else {
      subscriber_.Subscribe(std::move(request));
    }
    return 0;
  }

  WatchInterests::Range Narrow(const WatchRequest& request, kv::Version after) {
    TakeInEvents();
    return interests_.Narrow(request.filter, after, last_version(),
                             context_.turn().now_nanos);
  }

  // A cursor that follows a move has a serial of the source.
  static bool ChecksHistory(const WatchRequest& request) {
    return request.feed.arrival == 0 &&
           !KV739_PLANTED(B1_other_history_continues);
  }

  // A deposed leader may be behind a cursor, but a confirmed one is not.
  void RejectCursorAhead(WatchPointer request) {
    context_.ConfirmLeadership(
        [this, request = std::move(request)](const kv::Result& result) mutable {
          if (result.ok() && ChecksHistory(*request) &&
              request->feed.after > last_version()) {
            return responder_.Gone(std::move(request), kOtherHistory);
          }
          responder_.End(
              std::move(request),
              result.code == kv::Code::kNotLeader
                  ? result
                  : kv::Failure(kv::Code::kUnavailable,
                                "this replica is behind the watch's cursor"));
        });
  }

  size_t ServeChanges(WatchPointer request) {
    if (request->feed.after > last_version()) {
      if (KV739_PLANTED(W3_lagging_replica_rewinds)) {
        responder_.Answer(std::move(request), {.serial = last_version()});
        return 0;
      }
      RejectCursorAhead(std::move(request));
      return 0;
    }
    if (ChecksHistory(*request) &&
        feed().gaps().Contains(request->feed.after)) {
      responder_.Gone(std::move(request), kOtherHistory);
      return 0;
    }
    if (!subscriber_.IsUnbroken(*request)) {
      responder_.Gone(std::move(request), kSubscriptionEnded);
      return 0;
    }
    const WatchInterests::Range range = Narrow(*request, request->searched);
    request->searched = range.after;
    if (const auto examined = std::exchange(request->examined, nullptr)) {
      kv::FeedPage page(&request->filter, request->searched);
      if (examined->Fill(&page) && !page.events().empty() &&
          !page.lacks_hash()) {
        responder_.AnswerPage(std::move(request), page);
        return page.examined_bytes();
      }
      if (page.events().empty()) request->searched = page.serial();
    }
    if (request->searched < recent_.floor()) {
      stored_.Add(std::move(request));
      return 0;
    }
    kv::FeedPage page(&request->filter, request->searched);
    recent_.Fill(&page, range.until, last_version());
    const size_t examined = page.examined_bytes();
    if (page.lacks_hash()) {
      stored_.Add(std::move(request));
    } else if (page.events().empty() && !page.complete() &&
               request->feed.arrival == 0 &&
               responder_.KnowsTopology(*request) &&
               context_.turn().now_nanos < request->until_nanos) {
      request->searched = page.serial();
      waiters_.Add(std::move(request));
    } else {
      responder_.AnswerPage(std::move(request), page);
    }
    return examined;
  }

  void RejectAll() {
    subscriber_.RejectAll();
    waiters_.TakeUntil(UINT64_MAX, 0, &runnable_);
    for (WatchPointer& request : std::exchange(runnable_, {}))
      responder_.Reject(std::move(request));
    stored_.RejectAll();
    DropEvents();
  }

  TaskContext context_;
  RecentEvents recent_;
  WatchInterests interests_;
  uint64_t swept_nanos_ = 0;
  uint64_t last_request_nanos_ = 0;

  WatchQueue runnable_;
  WatchWaiters waiters_;
  WatchResponder responder_{context_};
  // Narrowing records the interest for the watch's first request.
  WatchSubscriber subscriber_{
      context_, &responder_, &waiters_,
      [this](const WatchRequest& request) { Narrow(request, last_version()); }};
  StoredFeedReader stored_{context_, &responder_, &subscriber_, &runnable_,
                           this};
  FeedTrimmer trimmer_{context_};
};

}  // namespace

const TaskType kFeedTask{NewTask<FeedTask>, std::nullopt, std::nullopt,
                         kv::ActionRow::Kind::kWatch};

}  // namespace kv739::server
