#include "kv/store/buffered_view.h"

#include <algorithm>
#include <string>
#include <utility>

#include "raft/probe.h"

namespace kv739::kv {
namespace {

// A sealed record is read into `copy`, once for each key of a view.
absl::string_view ValueOf(const BufferRecord& record, RecordRef& copy) {
  if (!record.sealed()) return record.value();
  if (!copy || copy->key() != record.key()) copy = RecordRef::Unsealed(record);
  return copy->value();
}

using Records = BufferGeneration::Sequence;

Records::const_iterator LowerBound(Records::const_iterator first,
                                   Records::const_iterator last,
                                   absl::string_view key) {
  return std::lower_bound(first, last, key,
                          [](const BufferRecord* record, absl::string_view k) {
                            return record->key() < k;
                          });
}

// The records of one generation, from where a cursor stands.
struct Run {
  Records::const_iterator begin;
  Records::const_iterator end;
  Records::const_iterator at;
  DeletionStamp stamp;  // of the generation

  // Mostly forward and not far: the steps double until they are too long.
  void Seek(absl::string_view key) {
    auto first = begin;
    auto last = end;
    if (at != end && (*at)->key() < key) {
      first = at + 1;
      for (std::ptrdiff_t step = 1; step < end - first; step *= 2) {
        if ((*(first + step))->key() >= key) {
          last = first + step;
          break;
        }
        first += step;
      }
    }
    at = LowerBound(first, last, key);
  }
};

}  // namespace

// Merges the generations, each of which is in order, and the view below, as far
// as it is asked to.
class BufferedView::MergingCursor : public Cursor {
 public:
  MergingCursor(const BufferedView* view, absl::string_view begin,
                absl::string_view end, CacheUse cache)
      : view_(view),
        begin_(begin),
        end_(end),
        below_(view->below_->NewCursor(begin, end, cache)) {
    runs_.reserve(view->frozen_.size());
    for (const BufferTable::Frozen& generation : view->frozen_) {
      const Records& records = generation->Sorted();
      if (records.empty()) continue;
      runs_.push_back(
          {records.begin(), records.end(), records.end(), generation->stamp});
    }
  }

  void Seek(absl::string_view key) override {
    const absl::string_view first = std::max<absl::string_view>(key, begin_);
    // Walks seek once for each slot, and would pass the same deleted keys.
    if (!from_.empty() && first > from_ && status().ok() &&
        (!valid_ || first <= key_)) {
      return;
    }
    from_.assign(first.data(), first.size());
    for (Run& run : runs_) run.Seek(first);
    below_->Seek(first);
    deletion_ = view_->DeletionAt(first);
    Settle();
  }
  void Next() override {
    from_.assign(key_.data(), key_.size());
    Pass();
    Settle();
  }
  bool Valid() const override { return valid_; }
  absl::string_view key() const override { return key_; }
  absl::string_view value() const override {
    return record_ != nullptr ? ValueOf(*record_, copy_) : below_->value();
  }
  absl::Status status() const override { return below_->status(); }

 private:
  // Of all that stand at the smallest key, the newest; not if it says that the
  // key is gone.
  void Settle() {
    while (true) {
      valid_ = below_->Valid();
      if (!valid_ && !below_->status().ok()) return;
      record_ = nullptr;
      if (valid_) key_ = below_->key();
      for (const Run& run : runs_) {
        if (run.at == run.end) continue;
        const BufferRecord* record = *run.at;
        const absl::string_view key = record->key();
        if (valid_ && (record_ != nullptr ? key >= key_ : key > key_)) continue;
        valid_ = true;
        record_ = record;
        key_ = key;
      }
      if (!valid_) return;
      if (key_ >= end_) {
        valid_ = false;
        return;
      }
      if (deletion_.end && key_ >= *deletion_.end) {
        deletion_ = view_->DeletionAt(key_);
      }
      if (deletion_.stamp > (record_ != nullptr ? record_->stamp() : 0)) {
        PassDeleted(deletion_.end.value_or(end_));
      } else if (record_ != nullptr && record_->deleted()) {
        Pass();
      } else {
        return;
      }
    }
  }
  // Like Pass(), but sources that are older than deletion_ skip to `end`.
  void PassDeleted(absl::string_view end) {
    for (Run& run : runs_) {
      if (run.at == run.end) continue;
      const absl::string_view key = (*run.at)->key();
      if (run.stamp < deletion_.stamp && key < end) {
        KV739_PROBE(kv_cursor_skips_a_deleted_range);
        run.Seek(end);
      } else if (key == key_) {
        ++run.at;
      }
    }
    if (below_->Valid() && below_->key() < end) {
      below_->Seek(std::min<absl::string_view>(end, end_));
    }
  }
  // Takes all that stand at this key beyond it.
  void Pass() {
    const bool below = below_->Valid() && below_->key() == key_;
    for (Run& run : runs_) {
      if (run.at != run.end && (*run.at)->key() == key_) ++run.at;
    }
    if (below) below_->Next();  // the end of key_, where it is the one below's
  }

  const BufferedView* const view_;
  const std::string begin_;
  const std::string end_;
  const std::unique_ptr<Cursor> below_;
  std::vector<Run> runs_;  // newest first
  bool valid_ = false;
  absl::string_view key_;
  std::string from_;                      // no key lies between it and key_
  DeletedRanges::Span deletion_;          // that key_ is in
  const BufferRecord* record_ = nullptr;  // null: below_ has it
  mutable RecordRef copy_;
};

// The same in descending order. It passes the keys of a deleted range one by
// one, which only readers of a slot that has just returned have to do.
class BufferedView::ReverseCursor : public Cursor {
 public:
  ReverseCursor(const BufferedView* view, absl::string_view begin,
                absl::string_view end, CacheUse cache)
      : view_(view),
        begin_(begin),
        end_(end),
        below_(view->below_->NewReverseCursor(begin, end, cache)) {
    runs_.reserve(view->frozen_.size());
    for (const BufferTable::Frozen& generation : view->frozen_) {
      const Records& records = generation->Sorted();
      runs_.push_back(
          {records.begin(), records.end(), records.end(), generation->stamp});
    }
  }

  void Seek(absl::string_view key) override {
    const absl::string_view bound = std::min<absl::string_view>(key, end_);
    for (Run& run : runs_) run.Seek(bound);
    below_->Seek(bound);
    Settle();
  }
  void Next() override {
    Pass();
    Settle();
  }
  bool Valid() const override { return valid_; }
  absl::string_view key() const override { return key_; }
  absl::string_view value() const override {
    return record_ != nullptr ? ValueOf(*record_, copy_) : below_->value();
  }
  absl::Status status() const override { return below_->status(); }

 private:
  // Each run stands one record after its next one.
  static const BufferRecord* NextOf(const Run& run) {
    return run.at == run.begin ? nullptr : *(run.at - 1);
  }
  void FindLargest() {
    valid_ = below_->Valid();
    if (!valid_ && !below_->status().ok()) return;
    record_ = nullptr;
    if (valid_) key_ = below_->key();
    for (const Run& run : runs_) {
      const BufferRecord* const record = NextOf(run);
      if (record == nullptr) continue;
      const absl::string_view key = record->key();
      if (valid_ && (record_ != nullptr ? key <= key_ : key < key_)) continue;
      valid_ = true;
      record_ = record;
      key_ = key;
    }
    valid_ = valid_ && key_ >= begin_;
  }
  bool IsDeleted() const {
    const DeletionStamp deleted = view_->DeletionAt(key_).stamp;
    if (record_ == nullptr) return deleted != 0;
    return record_->deleted() || record_->stamp() < deleted;
  }
  void Settle() {
    for (FindLargest(); valid_ && IsDeleted(); FindLargest()) Pass();
  }
  void Pass() {
    const bool below = below_->Valid() && below_->key() == key_;
    for (Run& run : runs_) {
      const BufferRecord* const record = NextOf(run);
      if (record != nullptr && record->key() == key_) --run.at;
    }
    if (below) below_->Next();  // invalidates key_
  }

  const BufferedView* const view_;
  const std::string begin_;
  const std::string end_;
  const std::unique_ptr<Cursor> below_;
  std::vector<Run> runs_;  // newest first
  bool valid_ = false;
  absl::string_view key_;
  const BufferRecord* record_ = nullptr;  // null: below_ has it
  mutable RecordRef copy_;
};

BufferedView::BufferedView(std::vector<BufferTable::Frozen> frozen,
                           std::unique_ptr<View> below)
    : frozen_(std::move(frozen)), below_(std::move(below)) {
  std::reverse(frozen_.begin(), frozen_.end());
}

DeletedRanges::Span BufferedView::DeletionAt(absl::string_view key) const {
  DeletedRanges::Span all;
  for (const BufferTable::Frozen& generation : frozen_) {
    const DeletedRanges::Span span = generation->ranges.SpanAt(key);
    all.stamp = std::max(all.stamp, span.stamp);
    if (span.end && (!all.end || *span.end < *all.end)) all.end = span.end;
  }
  return all;
}

absl::StatusOr<bool> BufferedView::Get(absl::string_view key,
                                       std::string* value) const {
  const DeletionStamp deleted = DeletionAt(key).stamp;
  for (const BufferTable::Frozen& generation : frozen_) {
    const Records& records = generation->Sorted();
    const auto it = LowerBound(records.begin(), records.end(), key);
    if (it == records.end() || (*it)->key() != key) continue;
    if ((*it)->deleted() || (*it)->stamp() < deleted) return false;
    RecordRef copy;
    value->assign(ValueOf(**it, copy).data(), (*it)->value().size());
    return true;
  }
  if (deleted != 0) return false;
  return below_->Get(key, value);
}

std::unique_ptr<Cursor> BufferedView::NewCursor(absl::string_view begin,
                                                absl::string_view end,
                                                CacheUse cache) const {
  return std::make_unique<MergingCursor>(this, begin, end, cache);
}

std::unique_ptr<Cursor> BufferedView::NewReverseCursor(absl::string_view begin,
                                                       absl::string_view end,
                                                       CacheUse cache) const {
  return std::make_unique<ReverseCursor>(this, begin, end, cache);
}

// Without the ranges that the buffer has deleted.
RangeEstimate BufferedView::EstimateBelow(absl::string_view begin,
                                          absl::string_view end) const {
  RangeEstimate sum;
  while (begin < end) {
    const DeletedRanges::Span span = DeletionAt(begin);
    const absl::string_view until = std::min(span.end.value_or(end), end);
    if (span.stamp == 0) {
      const RangeEstimate part = below_->Estimate(begin, until);
      sum.keys += part.keys;
      sum.bytes += part.bytes;
      sum.saved += part.saved;
    }
    begin = until;
  }
  return sum;
}

RangeEstimate BufferedView::Estimate(absl::string_view begin,
                                     absl::string_view end) const {
  RangeEstimate estimate = EstimateBelow(begin, end);
  for (const BufferTable::Frozen& generation : frozen_) {
    const Records& records = generation->Sorted();
    const auto first = LowerBound(records.begin(), records.end(), begin);
    const ptrdiff_t count = LowerBound(first, records.end(), end) - first;
    // Each record is a cache miss: of many, some stand for their neighbours.
    constexpr ptrdiff_t kMostLookedAt = 256;
    const ptrdiff_t stride = count / kMostLookedAt + 1;
    for (ptrdiff_t at = 0; at < count; at += stride) {
      const BufferRecord& record = *first[at];
      if (record.deleted() || record.stamp() < DeletionAt(record.key()).stamp) {
        continue;
      }
      const ptrdiff_t keys = std::min(stride, count - at);
      estimate.keys += keys;
      estimate.bytes += keys * (record.key().size() + record.value().size());
    }
  }
  return estimate;
}

}  // namespace kv739::kv
