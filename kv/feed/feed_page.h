// Collects the events for one watch request, from memory or from the store.
#ifndef KV739_KV_FEED_FEED_PAGE_H_
#define KV739_KV_FEED_FEED_PAGE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "kv/base/page_key.h"
#include "kv/request/feed.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct FeedFilter {
  std::string prefix;
  bool exact = false;
  std::optional<Slot> slot;  // OnlySlotOf()
  uint64_t arrival = 0;      // as in FeedRequest
  KeyKinds kinds = KeyKinds::kShort;

  bool HasOwner(absl::string_view key) const;
  bool Matches(const FeedEvent& event) const;
};

class FeedPage;

// What one read of the feed has passed, so that others need not read it again.
class ExaminedEvents {
 public:
  void Add(Version serial, const FeedEvent& event, absl::string_view record);
  void EndAt(Version serial, bool splits_transaction);
  // The page begins no earlier than the read did. False if it may now end
  // within a transaction.
  bool Fill(FeedPage* page) const;

 private:
  std::vector<std::pair<Version, std::string>> records_;
  std::multimap<std::string, size_t> by_key_;  // positions in `records_`
  std::vector<size_t> marks_;
  Version until_ = 0;
  bool splits_transaction_ = false;
};

class FeedPage {
 public:
  // A page ends at these, but not within a transaction,
  static constexpr size_t kBytes = 256 << 10;
  static constexpr size_t kExaminedBytes = 2 << 20;
  // unless it reaches this.
  static constexpr size_t kMostBytes = 5 << 20;

  // `filter` must outlive it.
  FeedPage(const FeedFilter* filter, Version after)
      : filter_(*filter), serial_(after) {}

  // Events in their order. False: the page is complete without this one.
  bool Add(Version serial, const FeedEvent& event, absl::string_view record);
  // There are no further events up to `serial`.
  void EndAt(Version serial) { serial_ = std::max(serial_, serial); }

  // DATA_LOSS for a corrupt event, OUT_OF_RANGE if events were trimmed.
  absl::Status ReadFrom(const View& view, raft::GroupId group,
                        ExaminedEvents* examined = nullptr);

  const std::string& events() const { return events_; }  // as they are answered
  const FeedFilter& filter() const { return filter_; }
  Version serial() const { return serial_; }
  bool complete() const { return complete_; }  // the feed has more
  // An event lacks a hash that ReadFrom() may be able to join.
  bool lacks_hash() const { return lacks_hash_; }
  size_t examined_bytes() const { return examined_; }

 private:
  const FeedFilter& filter_;
  Version serial_;
  std::string events_;
  size_t examined_ = 0;
  bool complete_ = false;
  bool lacks_hash_ = false;
};

}  // namespace kv739::kv

#endif  // KV739_KV_FEED_FEED_PAGE_H_
