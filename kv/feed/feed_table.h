// A group's subscriptions and the extent of its feed. A value, changed only by
// log entries.
#ifndef KV739_KV_FEED_FEED_TABLE_H_
#define KV739_KV_FEED_FEED_TABLE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/format/control.h"

namespace kv739::kv {

inline constexpr size_t kMaxSubscriptions = 1024;

struct Subscription {
  std::string prefix;
  Version since = 0;  // all later changes of its keys have events
  Millis until = 0;   // on the group's clock
};

// What the feed has received so far.
struct FeedSize {
  Version last_event = 0;
  uint64_t bytes = 0;
};

class FeedTable {
 public:
  const std::vector<Subscription>& subscriptions() const {
    return subscriptions_;
  }
  const std::vector<NamedSubscription>& named() const { return named_; }
  const NamedSubscription* FindNamed(absl::string_view name) const;
  // Events up to this serial were deleted.
  Version trimmed() const { return trimmed_.last_event; }
  uint64_t StoredBytes(const FeedSize& size) const {
    return size.bytes - trimmed_.bytes;
  }
  uint64_t BytesSinceTrim(const FeedSize& size) const {
    return size.bytes - (marks_.empty() ? trimmed_ : marks_.back().size).bytes;
  }

  // Whether a change of the key needs an event.
  bool Covers(absl::string_view key) const;
  // The subscriptions that cover all keys with `prefix`, taken together.
  std::optional<Subscription> Covering(absl::string_view prefix) const;
  // What to subscribe to for a watch of `prefix`. If the table is nearly full,
  // that is the longest start of `prefix` that several subscriptions share.
  absl::string_view PrefixToSubscribe(absl::string_view prefix) const;

  // Adds or extends one. Beyond kMaxSubscriptions it takes the empty prefix.
  void Add(Subscription subscription);
  // FAILED_PRECONDITION if another program holds the name, or there are too
  // many. `last` is the group's last serial.
  absl::Status Apply(const HoldFeed& hold, Millis now, Version last);
  // Returns whether trimmed() has risen.
  bool Apply(const Trim& trim, Millis now, const FeedSize& size);

  std::string Encode() const;
  static std::optional<FeedTable> Decode(absl::string_view bytes);

 private:
  // The feed at one Trim. Later ones cut it at such marks.
  struct Mark {
    FeedSize size;
    Millis at = 0;
  };

  size_t LowerBound(absl::string_view prefix) const;
  void FindOutermost();
  void Insert(Subscription subscription);
  bool MakeRoomForName();
  void DropExpiredSubscriptions(Millis now);
  // Returns the lowest serial whose later events are still to be kept.
  Version ExpireNamed(const Trim& trim, Millis now, const FeedSize& size);
  void ThinOutMarks();

  std::vector<Subscription> subscriptions_;  // by prefix
  std::vector<uint32_t> outermost_;          // those that no other one covers
  std::vector<NamedSubscription> named_;     // least recently used first
  FeedSize trimmed_;
  std::vector<Mark> marks_;  // oldest first
};

}  // namespace kv739::kv

#endif  // KV739_KV_FEED_FEED_TABLE_H_
