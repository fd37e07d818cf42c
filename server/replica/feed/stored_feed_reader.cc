#include "server/replica/feed/stored_feed_reader.h"

#include <string>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxFeedReads = 2;  // from the store, in the background
constexpr uint64_t kOverdueNanos = 600'000'000;

bool SharesReads(const WatchRequest& request) {
  return request.feed.arrival == 0 && !request.feed.for_backup;
}

}  // namespace

void StoredFeedReader::Add(WatchPointer request) {
  waiting_.push_back(std::move(request));
  StartReads();
}

void StoredFeedReader::StartReads() {
  while (reading_.size() < kMaxFeedReads && !waiting_.empty()) {
    const uint64_t id = ++reads_started_;
    const WatchRequest& request = *(reading_[id] = std::move(waiting_.front()));
    waiting_.pop_front();
    context_.Run(
        TaskPort::Priority::kBackground,
        [this, id, group = context_.group(), after = request.searched,
         shared = responder_.open() > 1 && SharesReads(request),
         filter = std::make_unique<kv::FeedFilter>(request.filter)](
            const TaskPort& port) mutable {
          kv::FeedPage page(filter.get(), after);
          auto examined =
              shared ? std::make_shared<kv::ExaminedEvents>() : nullptr;
          const absl::Status status =
              page.ReadFrom(*port.NewView(), group, examined.get());
          port.Post([this, id, status, after, page = std::move(page),
                     examined = std::move(examined),
                     filter = std::move(filter)] {
            if (examined != nullptr && status.ok() && reading_.contains(id)) {
              ShareRead(examined, after, page.serial());
            }
            OnRead(id, status, page);
          });
        });
  }
}

// Queued requests that need the events in (after, until] get them.
void StoredFeedReader::ShareRead(
    const std::shared_ptr<const kv::ExaminedEvents>& examined,
    kv::Version after, kv::Version until) {
  if (KV739_PLANTED(W5_each_watch_reads_alone)) return;
  for (WatchPointer& request : waiting_) {
    if (SharesReads(*request) && request->searched >= after &&
        request->searched < until) {
      request->examined = examined;
      runnable_.push_back(std::move(request));
    }
  }
  if (std::erase(waiting_, nullptr) > 0) task_.Wake();
}

void StoredFeedReader::OnRead(uint64_t id, const absl::Status& status,
                              const kv::FeedPage& page) {
  if (absl::IsDataLoss(status)) context_.OnDamage(status.message());
  auto node = reading_.extract(id);
  if (node.empty()) return;
  WatchPointer request = std::move(node.mapped());
  if (!responder_.Serves()) {
    responder_.Reject(std::move(request));
  } else if (absl::IsOutOfRange(status)) {
    responder_.Gone(std::move(request), kEventsTrimmed);
  } else if (!status.ok()) {
    responder_.End(
        std::move(request),
        kv::Failure(kv::Code::kUnavailable, std::string(status.message())));
  } else if (!subscriber_.IsUnbroken(*request)) {
    responder_.Gone(std::move(request), kSubscriptionEnded);
  } else {
    responder_.AnswerPage(std::move(request), page);
  }
  StartReads();
}

void StoredFeedReader::EndOverdue(uint64_t now) {
  // Otherwise their clients would send them again.
  while (!waiting_.empty() &&
         now > waiting_.front()->until_nanos + kOverdueNanos) {
    WatchPointer request = std::move(waiting_.front());
    waiting_.pop_front();
    const kv::Version searched = request->searched;
    if (SharesReads(*request) && searched > request->feed.after) {
      responder_.Answer(std::move(request), {.serial = searched});
    } else {
      responder_.End(
          std::move(request),
          kv::Failure(kv::Code::kOverloaded,
                      "too many watches are catching up in this group"));
    }
  }
}

void StoredFeedReader::RejectAll() {
  for (WatchPointer& request : std::exchange(waiting_, {})) {
    responder_.Reject(std::move(request));
  }
  for (auto& [id, request] : std::exchange(reading_, {})) {
    responder_.Reject(std::move(request));
  }
}

}  // namespace kv739::server
