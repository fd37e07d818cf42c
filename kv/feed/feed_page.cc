#include "kv/feed/feed_page.h"

#include "absl/strings/match.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/records.h"
#include "kv/read/joined_hash.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Encodes the event with its hash, or without a value if the key has changed.
absl::Status JoinHashOfEvent(const View& view, raft::GroupId group,
                             FeedEvent event, std::string* record) {
  StoredValue value{event.version, event.value, event.expiry, event.type};
  std::string joined;
  absl::Status status = JoinEarlierHash(view, group, event.key,
                                        /*replaced=*/false, &value, &joined);
  event.type = value.type;
  event.value = event.is_hash() ? value.bytes : "";
  AppendFeedEvent(event, record);
  return status;
}

}  // namespace

bool FeedFilter::HasOwner(absl::string_view key) const {
  return exact ? key == prefix : absl::StartsWith(key, prefix);
}

bool FeedFilter::Matches(const FeedEvent& event) const {
  const bool arrived = event.kind == FeedEvent::Kind::kArrived;
  if (arrival != 0) return arrived && event.move == arrival;
  if (!event.IsMark()) {
    return HasOwner(OwnerOfKey(event.key)) && IsOfKinds(event.key, kinds);
  }
  return slot ? !arrived && event.HasSlot(*slot) : arrived;
}

void ExaminedEvents::Add(Version serial, const FeedEvent& event,
                         absl::string_view record) {
  if (event.IsMark()) {
    marks_.push_back(records_.size());
  } else {
    by_key_.emplace(OwnerOfKey(event.key), records_.size());
  }
  records_.emplace_back(serial, record);
}

void ExaminedEvents::EndAt(Version serial, bool splits_transaction) {
  until_ = serial;
  splits_transaction_ = splits_transaction;
}

bool ExaminedEvents::Fill(FeedPage* page) const {
  const FeedFilter& filter = page->filter();
  std::vector<size_t> positions = marks_;
  for (auto at = by_key_.lower_bound(filter.prefix);
       at != by_key_.end() && filter.arrival == 0 && filter.HasOwner(at->first);
       ++at) {
    positions.push_back(at->second);
  }
  std::ranges::sort(positions);
  for (const size_t position : positions) {
    const auto& [serial, record] = records_[position];
    FeedEvent event;
    if (serial > page->serial() && DecodeFeedEvent(record, &event) &&
        !page->Add(serial, event, record)) {
      return true;
    }
  }
  page->EndAt(until_);
  return filter.exact || !splits_transaction_;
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
  std::string without_elements;
  if (IsCollection(event.type) && filter_.kinds != KeyKinds::kPages) {
    lacks_hash_ = lacks_hash_ || MayJoinHash(event.type, event.value);
    FeedEvent stripped = event;
    stripped.value = {};
    AppendFeedEvent(stripped, &without_elements);
    record = without_elements;
  }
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
  bool splits_transaction = false;
  absl::Status joining;
  absl::Status status = view.Scan(
      NumberedKey(group, Space::kFeed, std::max(serial_, table->trimmed()) + 1),
      NumberedKey(group, Space::kFeed, meta->last_version + 1),
      [&](absl::string_view key, absl::string_view bytes) {
        Version serial = 0;
        FeedEvent event;
        sound =
            ParseNumberedKey(key, &serial) && DecodeFeedEvent(bytes, &event);
        std::string joined;
        if (sound && filter_.kinds != KeyKinds::kPages &&
            MayJoinHash(event.type, event.value) && filter_.Matches(event)) {
          joining.Update(JoinHashOfEvent(view, group, event, &joined));
          bytes = joined;
          sound = DecodeFeedEvent(bytes, &event);
        }
        const bool more = sound && Add(serial, event, bytes);
        if (sound && examined != nullptr && serial == serial_) {
          examined->Add(serial, event, bytes);
        }
        splits_transaction = !more && event.continues;
        return more;
      });
  if (!sound) return Damaged(group, "event");
  status.Update(joining);
  if (status.ok() && !complete_) EndAt(meta->last_version);
  if (examined != nullptr) examined->EndAt(serial_, splits_transaction);
  return status;
}

}  // namespace kv739::kv
