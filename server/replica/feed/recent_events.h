// The newest events of a group, in memory. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_FEED_RECENT_EVENTS_H_
#define KV739_SERVER_REPLICA_FEED_RECENT_EVENTS_H_

#include <algorithm>
#include <cstdint>
#include <deque>
#include <utility>

#include "kv/base/invariant.h"
#include "kv/feed/feed_page.h"
#include "kv/feed/feed_writer.h"

namespace kv739::server {

class RecentEvents {
 public:
  // It has all events after this serial.
  kv::Version floor() const { return floor_; }

  void Restart(kv::Version floor) {
    events_.clear();
    bytes_ = 0;
    floor_ = floor;
  }
  // The result is valid until the next Shrink().
  const kv::FeedEvent& Add(kv::StoredEvent stored) {
    Event& event = events_.emplace_back(Event{std::move(stored)});
    KV739_KV_CHECK(kv::DecodeFeedEvent(event.stored.record, &event.decoded),
                   "a new event does not decode");
    bytes_ += CostOf(event);
    return event.decoded;
  }
  void Shrink(uint64_t max_bytes) {
    for (; bytes_ > max_bytes; events_.pop_front()) {
      bytes_ -= CostOf(events_.front());
      floor_ = events_.front().stored.serial;
    }
  }

  // The page begins at floor() or later. No event after `until` matches it.
  // `last`: the group's last serial.
  void Fill(kv::FeedPage* page, kv::Version until, kv::Version last) const {
    auto at =
        std::partition_point(events_.begin(), events_.end(),
                             [after = page->serial()](const Event& event) {
                               return event.stored.serial <= after;
                             });
    for (; at != events_.end() && at->stored.serial <= until; ++at) {
      if (!page->Add(at->stored.serial, at->decoded, at->stored.record)) return;
    }
    page->EndAt(last);
  }

 private:
  struct Event {
    kv::StoredEvent stored;
    kv::FeedEvent decoded;  // points into `stored`; a deque never moves it
  };
  static uint64_t CostOf(const Event& event) {
    return sizeof event + event.stored.record.size();
  }

  std::deque<Event> events_;
  uint64_t bytes_ = 0;
  kv::Version floor_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_RECENT_EVENTS_H_
