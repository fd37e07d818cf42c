// The watch requests that wait for an event or for their time, found by the key
// of an event. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_FEED_WATCH_WAITERS_H_
#define KV739_SERVER_REPLICA_FEED_WATCH_WAITERS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "kv/feed/feed_page.h"
#include "server/base/operation.h"

namespace kv739::server {

struct WatchRequest {
  Operation operation;
  kv::FeedRequest feed;
  kv::FeedFilter filter;
  kv::Version searched = 0;  // no event up to this serial matches
  uint64_t until_nanos = 0;  // when it is answered without an event
  // What another request has read from the store, from `searched` on.
  std::shared_ptr<const kv::ExaminedEvents> examined;
};
using WatchPointer = std::unique_ptr<WatchRequest>;
using WatchQueue = std::deque<WatchPointer>;

class WatchWaiters {
 public:
  size_t size() const { return by_time_.size(); }

  void Add(std::unique_ptr<WatchRequest> request);
  // These move requests to `woken`, and advance their `searched`.
  void OnEvent(kv::Version serial, const kv::FeedEvent& event,
               WatchQueue* woken);
  // `last`: OnEvent() has seen all events up to it; 0 if some were missed.
  void TakeUntil(uint64_t now_nanos, kv::Version last, WatchQueue* woken);

 private:
  using Id = std::pair<uint64_t, uint64_t>;  // until_nanos, and a counter
  using Index = absl::flat_hash_map<std::string, std::set<Id>>;

  void Wake(Id id, kv::Version searched, WatchQueue* woken);
  void WakeAll(Index* index, absl::string_view key, kv::Version searched,
               WatchQueue* woken);
  static bool WaitsForKeys(const WatchRequest& request) {
    return request.feed.mode == kv::FeedRequest::Mode::kChanges;
  }

  uint64_t added_ = 0;
  std::map<Id, std::unique_ptr<WatchRequest>> by_time_;
  Index by_key_;
  Index by_prefix_;
  std::map<size_t, size_t> prefix_lengths_;  // and how many requests have each
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_WATCH_WAITERS_H_
