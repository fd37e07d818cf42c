// Where the latest events of each watched key or prefix are, also between its
// requests. Without it, every request of a quiet watch would examine all events
// of the busy ones. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_FEED_WATCH_INTERESTS_H_
#define KV739_SERVER_REPLICA_FEED_WATCH_INTERESTS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/feed/feed_page.h"

namespace kv739::server {

class WatchInterests {
 public:
  // Events that match a filter are only in (after, until].
  struct Range {
    kv::Version after = 0;
    kv::Version until = 0;
  };

  // `last` is the group's last serial, here and below. OnEvent() has seen all
  // events up to it, since the last Restart().
  void Restart(kv::Version last) {
    *this = {};
    marks_.known_from = last;
  }
  void OnEvent(kv::Version serial, const kv::FeedEvent& event);
  // Narrows (after, last], and follows the filter from now on.
  Range Narrow(const kv::FeedFilter& filter, kv::Version after,
               kv::Version last, uint64_t now_nanos);
  void DropUnusedSince(uint64_t nanos);
  size_t size() const { return by_key_.size() + by_prefix_.size(); }

 private:
  // All matching serials after `known_from`.
  struct History {
    kv::Version known_from = 0;
    std::vector<kv::Version> serials;
    uint64_t used_nanos = 0;

    void Add(kv::Version serial);
  };
  using Index = absl::flat_hash_map<std::string, History>;

  Index by_key_;
  Index by_prefix_;
  std::map<size_t, size_t> prefix_lengths_;  // and how many prefixes have each
  History marks_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_WATCH_INTERESTS_H_
