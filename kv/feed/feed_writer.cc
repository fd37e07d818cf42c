#include "kv/feed/feed_writer.h"

#include "kv/base/fields.h"
#include "kv/format/records.h"

namespace kv739::kv {

absl::StatusOr<FeedTable> ReadFeedTable(const View& view, raft::GroupId group) {
  std::string record;
  const absl::StatusOr<bool> found =
      view.Get(MetaRecordKey(group, MetaRecord::kFeedTable), &record);
  if (!found.ok()) return found.status();
  if (!*found) return FeedTable();
  std::optional<FeedTable> table = FeedTable::Decode(record);
  if (!table) return Damaged(group, "subscription table");
  return *std::move(table);
}

absl::Status FeedWriter::Restore(const View& view) {
  absl::StatusOr<FeedTable> table = ReadFeedTable(view, group_);
  if (!table.ok()) return table.status();
  const auto size = ReadNumberPair(view, group_, MetaRecord::kFeedSize);
  if (!size.ok()) return size.status();
  const absl::StatusOr<bool> has_gaps =
      view.Get(MetaRecordKey(group_, MetaRecord::kSerialGaps), &record_);
  if (!has_gaps.ok()) return has_gaps.status();
  auto gaps = *has_gaps ? DecodeFields<SerialGaps>(record_) : SerialGaps();
  if (!gaps) return Damaged(group_, "list of skipped serials");
  gaps_ = *std::move(gaps);
  table_ = *std::move(table);
  const NumberPair numbers = size->value_or(NumberPair());
  size_ = size_before_ = {numbers.first, numbers.second};
  KeepEvents(false);
  return absl::OkStatus();
}

void FeedWriter::Add(Version serial, const FeedEvent& event, Batch* batch) {
  key_.clear();
  AppendBigEndian64(&key_, group_.value());
  key_.push_back(static_cast<char>(Space::kFeed));
  AppendBigEndian64(&key_, serial);
  record_.clear();
  AppendFeedEvent(event, &record_);
  batch->Put(key_, record_);
  size_ = {serial, size_.bytes + key_.size() + record_.size()};
  if (!keeps_events_) return;
  events_.push_back({serial, record_});
  kept_bytes_ += record_.size();
  if (kept_bytes_ > kMaxKeptBytes) KeepEvents(false);
}

void FeedWriter::AddGap(raft::Term term, Version last, Version first) {
  if (!gaps_before_) gaps_before_ = gaps_;
  gaps_.Add(term, last, first);
}

FeedTable& FeedWriter::ChangeTable() {
  if (!table_before_) table_before_ = table_;
  return table_;
}

void FeedWriter::Subscribe(Subscription subscription) {
  ChangeTable().Add(std::move(subscription));
}

void FeedWriter::Apply(const Trim& trim, Millis now, Batch* batch) {
  const Version before = table_.trimmed();
  if (!ChangeTable().Apply(trim, now, size_)) return;
  batch->DeleteRange(NumberedKey(group_, Space::kFeed, before),
                     NumberedKey(group_, Space::kFeed, table_.trimmed() + 1));
}

void FeedWriter::WriteTo(Batch* batch) const {
  if (table_before_) {
    batch->Put(MetaRecordKey(group_, MetaRecord::kFeedTable), table_.Encode());
  }
  if (gaps_before_) {
    batch->Put(MetaRecordKey(group_, MetaRecord::kSerialGaps),
               EncodeFields(gaps_));
  }
  if (size_.bytes != size_before_.bytes) {
    batch->Put(MetaRecordKey(group_, MetaRecord::kFeedSize),
               EncodeNumberPair({size_.last_event, size_.bytes}));
  }
}

void FeedWriter::Commit() {
  table_before_.reset();
  gaps_before_.reset();
  size_before_ = size_;
  committed_events_ = events_.size();
}

void FeedWriter::Rollback() {
  if (table_before_) table_ = *std::exchange(table_before_, std::nullopt);
  if (gaps_before_) gaps_ = *std::exchange(gaps_before_, std::nullopt);
  size_ = size_before_;
  for (; events_.size() > committed_events_; events_.pop_back()) {
    kept_bytes_ -= events_.back().record.size();
  }
}

void FeedWriter::KeepEvents(bool keep) {
  keeps_events_ = keep;
  if (!keep) TakeEvents();
}

}  // namespace kv739::kv
