// The part of a group's state machine that writes its feed. The changes of a
// batch end with Commit() or Rollback(). Not thread-safe.
#ifndef KV739_KV_FEED_FEED_WRITER_H_
#define KV739_KV_FEED_FEED_WRITER_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "kv/feed/feed_table.h"
#include "kv/feed/serial_gaps.h"
#include "kv/request/feed.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct StoredEvent {
  Version serial = 0;
  std::string record;
};

// An empty table if the group has none.
absl::StatusOr<FeedTable> ReadFeedTable(const View& view, raft::GroupId group);

class FeedWriter {
 public:
  explicit FeedWriter(raft::GroupId group) : group_(group) {}

  absl::Status Restore(const View& view);

  const FeedTable& table() const { return table_; }
  const FeedSize& size() const { return size_; }
  const SerialGaps& gaps() const { return gaps_; }
  bool subscribed() const { return !table_.subscriptions().empty(); }

  void Add(Version serial, const FeedEvent& event, Batch* batch);
  void AddGap(raft::Term term, Version last, Version first);
  void Subscribe(Subscription subscription);
  absl::Status Apply(const HoldFeed& hold, Millis now, Version last) {
    return ChangeTable().Apply(hold, now, last);
  }
  void Apply(const Trim& trim, Millis now, Batch* batch);

  void WriteTo(Batch* batch) const;
  void Commit();
  void Rollback();

  // While this is on, copies of new events are kept for TakeEvents(). Restore()
  // turns it off, because events are then missing, and so do more copies than
  // kMaxKeptBytes.
  static constexpr size_t kMaxKeptBytes = 16 << 20;
  void KeepEvents(bool keep);
  bool keeps_events() const { return keeps_events_; }
  std::vector<StoredEvent> TakeEvents() {
    committed_events_ = kept_bytes_ = 0;
    return std::exchange(events_, {});
  }

 private:
  FeedTable& ChangeTable();

  const raft::GroupId group_;
  FeedTable table_;
  FeedSize size_;
  std::optional<FeedTable> table_before_;  // if the batch has changed it
  FeedSize size_before_;
  SerialGaps gaps_;
  std::optional<SerialGaps> gaps_before_;  // if the batch has changed them
  bool keeps_events_ = false;
  std::vector<StoredEvent> events_;
  size_t committed_events_ = 0;
  size_t kept_bytes_ = 0;
  std::string key_;  // buffers
  std::string record_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_FEED_FEED_WRITER_H_
