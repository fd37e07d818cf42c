#include "kv/feed/feed_page.h"

#include "absl/strings/match.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/records.h"
#include "raft/planted.h"

namespace kv739::kv {

bool FeedFilter::Matches(const FeedEvent& event) const {
  const bool arrived = event.kind == FeedEvent::Kind::kArrived;
  if (arrival != 0) return arrived && event.move == arrival;
  if (!event.IsMark()) {
    return exact ? event.key == prefix : absl::StartsWith(event.key, prefix);
  }
  return slot ? !arrived && event.HasSlot(*slot) : arrived;
}

void ExaminedEvents::Add(Version serial, const FeedEvent& event) {
  (event.IsMark() ? last_mark_ : last_of_key_[std::string(event.key)]) = serial;
}

bool ExaminedEvents::MayMatch(const FeedFilter& filter, Version after) const {
  if (last_mark_ > after) return true;
  const auto found = last_of_key_.lower_bound(filter.prefix);
  if (found == last_of_key_.end()) return false;
  return filter.exact ? found->first == filter.prefix && found->second > after
                      : absl::StartsWith(found->first, filter.prefix);
}

bool FeedPage::Add(Version serial, const FeedEvent& event,
                   absl::string_view record) {
  const bool full = events_.size() >= kBytes || examined_ >= kExaminedBytes;
  complete_ = complete_ || (full && (!event.continues || events_.empty())) ||
              events_.size() >= kMostBytes;
  if (complete_) return false;
  serial_ = serial;
  examined_ += record.size();
  if (!filter_.Matches(event)) return true;
  AppendAnsweredEvent(serial, record, &events_);
  // A watch of one slot goes on from a mark with another request.
  complete_ = event.IsMark() && filter_.slot;
  return !complete_;
}

absl::Status FeedPage::ReadFrom(const View& view, raft::GroupId group,
                                ExaminedEvents* examined) {
  std::string record;
  const absl::StatusOr<Meta> meta =
      ReadMeta(group, view.Get(MetaKey(group), &record), record);
  if (!meta.ok()) return meta.status();
  const absl::StatusOr<FeedTable> table = ReadFeedTable(view, group);
  if (!table.ok()) return table.status();
  if (serial_ < table->trimmed() && filter_.arrival == 0 &&
      !KV739_PLANTED(W2_trim_skips_silently)) {
    return absl::OutOfRangeError("the events were trimmed");
  }
  bool sound = true;
  absl::Status status = view.Scan(
      NumberedKey(group, Space::kFeed, std::max(serial_, table->trimmed()) + 1),
      NumberedKey(group, Space::kFeed, meta->last_version + 1),
      [&](absl::string_view key, absl::string_view bytes) {
        Version serial = 0;
        FeedEvent event;
        sound =
            ParseNumberedKey(key, &serial) && DecodeFeedEvent(bytes, &event);
        if (sound && examined != nullptr) examined->Add(serial, event);
        return sound && Add(serial, event, bytes);
      });
  if (!sound) return Damaged(group, "event");
  if (status.ok() && !complete_) EndAt(meta->last_version);
  return status;
}

}  // namespace kv739::kv
