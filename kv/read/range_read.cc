#include "kv/read/range_read.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/index/key_index.h"
#include "kv/read/joined_hash.h"
#include "kv/read/scan.h"
#include "kv/request/range.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr uint64_t kRangeStepWork = 1024;
// A count reads up to this many records in place of each value of a page.
constexpr uint32_t kCountedKeysOfValue = 256;

std::string SlotBits(const std::vector<bool>& slots) {
  std::string bits(kSlotCount / 8, '\0');
  auto slot = slots.begin();
  for (char& byte : bits) {
    unsigned eight = 0;
    for (int n = 0; n < 8; ++n) eight |= (*slot++ ? 1U : 0U) << n;
    byte = static_cast<char>(eight);
  }
  return bits;
}

}  // namespace

RangeRead::RangeRead(const Engine* engine, std::shared_ptr<const View> view,
                     raft::GroupId group,
                     std::shared_ptr<const SlotTable> table,
                     ScanRequest request)
    : engine_(*engine),
      view_(std::move(view)),
      group_(group),
      request_(std::move(request)),
      before_{request_.reverse},
      table_(std::move(table)),
      found_(before_) {}

absl::StatusOr<bool> RangeRead::Step(absl::FunctionRef<bool()> out_of_time) {
  work_ = 0;
  if (cursor_ == nullptr) {
    absl::Status status = Open();
    if (!status.ok()) return status;
    if (request_.counts && !page_.count) return true;
  }
  do {
    if (slot_) {
      absl::Status status = SearchSlot();
      if (!status.ok()) return status;
    } else if (absl::StatusOr<bool> done =
                   page_.count ? CountSome() : ReadNext();
               !done.ok() || *done) {
      return done;
    }
  } while (++work_ < kRangeStepWork && !out_of_time());
  return false;
}

absl::Status RangeRead::Open() {
  if (table_ == nullptr) {
    return absl::NotFoundError(absl::StrCat(
        "this replica of group ", group_.value(), " does not know its slots"));
  }
  const auto meta =
      ReadMeta(group_, view_->Get(MetaKey(group_), &record_), record_);
  if (!meta.ok()) return meta.status();
  page_.serial = meta->last_version;
  page_.group = group_;
  page_.served_slots = SlotBits(table_->served);
  absl::Status status = rules_.Read(*view_, group_, table_.get(), request_);
  if (!status.ok()) return status;
  for (const absl::string_view key : rules_.held_keys()) {
    if (InRange(key) && !IsHidden(key) &&
        (!first_intent_ || before_(key, *first_intent_))) {
      first_intent_ = key;
    }
  }
  return ChooseMethod();
}

absl::Status RangeRead::ChooseMethod() {
  const absl::string_view prefix = request_.range_prefix();
  keys_left_ = request_.key_limit();
  const std::optional<Slot> slot = SlotOfPrefix(table_->function, prefix);
  if (slot && !request_.counts) {
    page_.method = RangeMethod::kTag;
    slot_ = *slot;
    OpenCursor(SlotBegin(group_, *slot), SlotBegin(group_, *slot + 1));
    return absl::OkStatus();
  }
  const absl::StatusOr<IndexState> index = ReadIndexState(*view_, group_);
  if (!index.ok()) return index.status();
  if (!index->IsCompleteFor(prefix)) {
    page_.method = index->Find(prefix) == nullptr
                       ? RangeMethod::kAllSlots
                       : RangeMethod::kIndexIncomplete;
    slot_ = request_.reverse ? kSlotCount - 1 : 0;
    OpenCursor(SlotBegin(group_, 0), SlotBegin(group_, kSlotCount));
    return absl::OkStatus();
  }
  page_.method = slot ? RangeMethod::kTag : RangeMethod::kIndex;
  if (request_.counts) {
    page_.count = 0;
    index_is_exact_ =
        index->IsExact() || KV739_PLANTED(N4_count_trusts_an_unswept_index);
    keys_left_ *= index_is_exact_ ? kCountedKeysOfValue : 1;
  } else {
    keys_left_ += kMaxExpiredKeysOfPage;
  }
  const std::string begin = IndexKey(group_, request_.from);
  const std::string end = IndexBound(group_, request_.to);
  OpenCursor(begin, end);
  cursor_->Seek(request_.reverse ? end : begin);
  return absl::OkStatus();
}

void RangeRead::OpenCursor(const std::string& begin, const std::string& end) {
  cursor_ = request_.reverse
                ? view_->NewReverseCursor(begin, end, CacheUse::kFill)
                : view_->NewCursor(begin, end, CacheUse::kFill);
}

bool RangeRead::InRange(absl::string_view key) const {
  return key >= request_.from && (request_.to.empty() || key < request_.to);
}

bool RangeRead::IsHidden(absl::string_view key) const {
  return !IsOfKinds(key, std::min(request_.kinds, KeyKinds::kLong));
}

// All longer keys with the same start are hidden too.
void RangeRead::SkipHidden(size_t key_start) {
  while (cursor_->Valid() && IsHidden(cursor_->key().substr(key_start))) {
    const std::string start(cursor_->key().substr(0, key_start + kMaxKeyBytes));
    cursor_->Seek(request_.reverse ? start + '\0' : PrefixEnd(start));
  }
}

absl::Status RangeRead::SearchSlot() {
  const uint32_t slot = *slot_;
  ++page_.seeks;
  const bool from_end = request_.reverse && request_.to.empty();
  cursor_->Seek(SlotBegin(group_, from_end ? slot + 1 : slot) +
                (request_.reverse ? request_.to : request_.from));
  uint32_t at = 0;
  const size_t key_start = SlotBegin(group_, slot).size();
  for (; SkipHidden(key_start), cursor_->Valid(); cursor_->Next(), ++work_) {
    absl::string_view key;
    if (!ParseDataKey(cursor_->key(), &at, &key) || at >= kSlotCount) {
      return Damaged(group_, "key");
    }
    const bool full = found_.size() > request_.key_limit();
    if (at != slot || !table_->served[slot] || !InRange(key) ||
        (full && !before_(key, *found_.rbegin()))) {
      break;
    }
    if (full) found_.erase(std::prev(found_.end()));
    found_.emplace(key);
    work_ += cursor_->value().size() / 1024;
  }
  // Below slot 0 the number wraps around.
  if (at == slot) at = request_.reverse ? slot - 1 : slot + 1;
  slot_ = at;
  if (!cursor_->Valid() || at >= kSlotCount ||
      page_.method == RangeMethod::kTag) {
    slot_.reset();
  }
  return cursor_->status();
}

absl::StatusOr<std::optional<std::string>> RangeRead::NextKey() {
  if (!UsesIndex()) {
    if (found_.empty()) return std::nullopt;
    return std::move(found_.extract(found_.begin()).value());
  }
  SkipHidden(kIndexKeyStart);
  if (!cursor_->status().ok()) return cursor_->status();
  if (!cursor_->Valid()) return std::nullopt;
  std::string key(cursor_->key().substr(kIndexKeyStart));
  cursor_->Next();
  return key;
}

// Few at first, because the values may be large.
size_t RangeRead::KeysToReadAhead() const {
  const uint64_t by_size =
      keys_read_ == 0 ? 2
                      : request_.byte_limit() / (read_bytes_ / keys_read_ + 1);
  return std::min(
      {by_size, request_.key_limit() - page_.entries.size(), kMaxReadTogether});
}

// The engine has caches for single keys that a view lacks, and it waits for
// several reads of the disk at once.
absl::Status RangeRead::ReadAhead() {
  const size_t wanted = KeysToReadAhead();
  std::vector<KeyRead> reads;
  reads.reserve(wanted);
  do {
    absl::StatusOr<std::optional<std::string>> key = NextKey();
    if (!key.ok()) return key.status();
    if (!*key) break;
    Candidate& next = ahead_.emplace_back();
    next.key = **std::move(key);
    SetDataKey(group_, table_->function, next.key, &next.data_key);
    if (wanted > 0)
      reads.push_back({{next.data_key, HashKey(next.data_key)}, &next.record});
  } while (ahead_.size() < wanted);
  // A later value may have a version that is older than a client's view: that
  // of a transaction's Prepare, or one that a touch has kept.
  if (request_.in_view && !KV739_PLANTED(F2_range_reads_the_live_store))
    reads.clear();
  if (!reads.empty()) engine_.ReadTogether(absl::MakeSpan(reads));
  for (size_t n = 0; n < reads.size(); ++n) {
    ahead_[n].has_record = reads[n].done && reads[n].found;
  }
  return absl::OkStatus();
}

absl::StatusOr<StoredValue> RangeRead::ValueOf(const Candidate& candidate) {
  StoredValue value;
  // A value that is no newer than the view is the view's, but for its expiry.
  if (candidate.has_record &&
      DecodeValueRecord(candidate.data_key, candidate.record.bytes(), &value) &&
      value.version <= page_.serial && value.expiry == 0) {
    return value;
  }
  return ReadValue(*view_, group_, candidate.data_key, &record_);
}

absl::StatusOr<bool> RangeRead::ReadNext() {
  if (ahead_.empty()) {
    absl::Status status = ReadAhead();
    if (!status.ok()) return status;
  }
  if (first_intent_ &&
      (ahead_.empty() || !before_(ahead_.front().key, *first_intent_))) {
    EndBefore(*first_intent_);
    return true;
  }
  if (ahead_.empty()) return true;
  Candidate& next = ahead_.front();
  if (keys_left_ == 0 || page_.entries.size() == request_.key_limit() ||
      read_bytes_ > kMaxScanReadBytes) {
    EndBefore(next.key);
    return true;
  }
  absl::StatusOr<bool> done = Take(next);
  --keys_left_;
  last_key_ = std::move(next.key);
  ahead_.pop_front();
  return done;
}

absl::StatusOr<bool> RangeRead::Take(const Candidate& candidate) {
  const std::string& key = candidate.key;
  const Slot slot = SlotOf(table_->function, key);
  if (!table_->served[slot]) return false;
  absl::StatusOr<StoredValue> value = ValueOf(candidate);
  if (!value.ok()) return value.status();
  std::string joined;
  absl::Status status =
      JoinListedHash(*view_, group_, slot, key, request_, &*value, &joined);
  if (!status.ok()) return status;
  ++keys_read_;
  read_bytes_ += value->bytes.size();
  work_ += value->bytes.size() / 1024;
  const Visibility visibility = rules_.Of(slot, key, *value);
  if (!value->exists() || visibility == Visibility::kExpired) return false;
  ScanPage::Entry entry = rules_.EntryOf(slot, key, *value, request_.keys_only);
  if (visibility != Visibility::kVisible ||
      (!page_.entries.empty() &&
       page_.bytes + entry.bytes() > request_.byte_limit())) {
    EndBefore(key);
    return true;
  }
  page_.bytes += entry.bytes();
  page_.entries.push_back(std::move(entry));
  return false;
}

absl::StatusOr<bool> RangeRead::CountSome() {
  for (uint32_t n = index_is_exact_ ? kCountedKeysOfWork : 1; n > 0; --n) {
    SkipHidden(kIndexKeyStart);
    const bool valid = cursor_->Valid();
    if (!valid && !cursor_->status().ok()) return cursor_->status();
    const absl::string_view key =
        valid ? cursor_->key().substr(kIndexKeyStart) : "";
    if (first_intent_ && (!valid || key >= *first_intent_)) {
      EndBefore(*first_intent_);
      return true;
    }
    if (!valid) return true;
    if (absl::StatusOr<bool> done = Count(key); !done.ok() || *done)
      return done;
    if (last_key_.empty())
      last_key_ = std::string(key);  // the page has advanced
    cursor_->Next();
  }
  return false;
}

absl::StatusOr<bool> RangeRead::Count(absl::string_view key) {
  if (keys_left_-- == 0 || read_bytes_ > kMaxScanReadBytes) {
    EndBefore(key);
    return true;
  }
  const Slot slot = SlotOf(table_->function, key);
  if (!table_->served[slot]) return false;
  StoredValue value;
  if (index_is_exact_) {
    const std::optional<Millis> expiry = DecodeIndexRecord(cursor_->value());
    if (!expiry) return Damaged(group_, "record of the key index");
    value.expiry = *expiry;
  } else {
    std::string data_key;
    SetDataKey(group_, table_->function, key, &data_key);
    const absl::StatusOr<StoredValue> read =
        ReadValue(*view_, group_, data_key, &record_);
    if (!read.ok()) return read.status();
    if (!read->exists()) return false;
    value = *read;
    read_bytes_ += value.bytes.size();
  }
  const Visibility visibility = rules_.Of(slot, key, value);
  if (visibility == Visibility::kVisible) {
    ++*page_.count;
  } else if (visibility != Visibility::kExpired) {
    EndBefore(key);
    return true;
  }
  return false;
}

void RangeRead::EndBefore(absl::string_view key) {
  page_.more = true;
  page_.next_slot = 0;
  page_.next_from = request_.reverse ? last_key_ : std::string(key);
  // Only a key that must be waited for can end a page at its start.
  if (last_key_.empty()) page_.blocked_by = std::string(key);
}

}  // namespace kv739::kv
