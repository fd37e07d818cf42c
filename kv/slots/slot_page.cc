#include "kv/slots/slot_page.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/feed/feed_writer.h"
#include "kv/format/records.h"
#include "kv/slots/lease_index.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

class SlotPageReader {
 public:
  SlotPageReader(const View& view, raft::GroupId group,
                 const SlotPageRequest& request, SlotPage* page)
      : view_(view),
        group_(group),
        request_(request),
        page_(page),
        max_bytes_(std::min(request.max_bytes, kMaxSlotPageBytes)) {}

  absl::Status Run() {
    std::string record;
    const absl::StatusOr<Meta> meta =
        ReadMeta(group_, view_.Get(MetaKey(group_), &record), record);
    if (!meta.ok()) return meta.status();
    const absl::StatusOr<std::shared_ptr<const SlotTable>> table =
        ReadSlotTable(view_, group_);
    if (!table.ok()) return table.status();
    const SlotExport* const move =
        *table == nullptr ? nullptr : (*table)->FindExport(request_.move);
    if (move == nullptr) {
      return absl::NotFoundError(absl::StrCat("group ", group_.value(),
                                              " is not the source of move ",
                                              request_.move));
    }
    function_ = (*table)->function;
    page_->applied = meta->applied.index;
    page_->last_version = meta->last_version;
    page_->fenced = move->fenced;
    if (request_.changes) {
      absl::Status status = ReadChanges();
      if (!status.ok() || !page_->done || !move->fence_point) return status;
      return AddHandover(**table, *move);
    }
    absl::Status status = ReadKeys(move->slots);
    if (status.ok() && !page_->changes && request_.estimate) {
      EstimateRest(move->slots);
    }
    return status;
  }

 private:
  absl::Status AddHandover(const SlotTable& table, const SlotExport& move) {
    const absl::StatusOr<FeedTable> feed = ReadFeedTable(view_, group_);
    if (!feed.ok()) return feed.status();
    const FencePoint& point = *move.fence_point;
    Handover& handover = page_->handover.emplace();
    handover.fence_serial = point.serial;
    for (const Slot slot : move.slots) {
      handover.clocks.push_back(SlotClock(&table, slot, point.clock));
    }
    for (const Subscription& one : feed->subscriptions()) {
      handover.subscriptions.push_back(
          {one.prefix, one.until - std::min(one.until, point.clock)});
    }
    for (const NamedSubscription& one : feed->named()) {
      if (!one.keeps_events) continue;
      handover.named.push_back(
          {.info = one.info,
           .holder_id = one.holder_id,
           .sequence = one.sequence,
           .lifetime_ms = one.until - std::min(one.until - 1, point.clock)});
    }
    // Those beyond the limit are known again at their next renewal.
    const absl::Status found = FindLeases(view_, group_, table, move.slots,
                                          point.clock, &handover.leases);
    return absl::IsResourceExhausted(found) ? absl::OkStatus() : found;
  }

  // Versions increase, so each key with this version or a later one has a
  // change record.
  absl::StatusOr<Version> FirstChange() const {
    const std::string begin = ChangeKey(group_, request_.move, 0);
    const std::unique_ptr<Cursor> at = view_.NewCursor(
        begin, ChangeKey(group_, request_.move + 1, 0), CacheUse::kLeave);
    at->Seek(begin);
    if (!at->status().ok()) return at->status();
    if (!at->Valid()) return ~Version{0};
    uint64_t move = 0;
    Version version = 0;
    if (!ParseChangeKey(at->key(), &move, &version)) {
      return Damaged(group_, "change record");
    }
    return version;
  }

  // Leaves changed keys to the pages of changes. So the initial copy ends even
  // if new keys are written ahead of it faster than pages carry them away.
  // `slots` is sorted and not empty.
  absl::Status ReadKeys(const std::vector<Slot>& slots) {
    std::string from = SlotBegin(group_, slots.front());
    if (!request_.cursor.empty()) {
      uint32_t slot = 0;
      absl::string_view key;
      if (!ParseDataKey(SpaceBegin(group_, Space::kData) + request_.cursor,
                        &slot, &key) ||
          !std::binary_search(slots.begin(), slots.end(), slot)) {
        return NoCursor();
      }
      // The first key that follows.
      from = SpaceBegin(group_, Space::kData) + request_.cursor + '\0';
    }
    const absl::StatusOr<Version> first_change = FirstChange();
    if (!first_change.ok()) return first_change.status();
    const std::string end = SlotBegin(group_, uint32_t{slots.back()} + 1);
    const std::unique_ptr<Cursor> at = view_.NewCursor(
        SlotBegin(group_, slots.front()), end, CacheUse::kLeave);
    at->Seek(from);
    while (at->Valid()) {
      if (HasSkippedEnough()) return absl::OkStatus();
      uint32_t slot = 0;
      absl::string_view key;
      if (!ParseDataKey(at->key(), &slot, &key)) return Damaged(group_, "key");
      const auto next = std::lower_bound(slots.begin(), slots.end(), slot);
      if (next == slots.end()) break;
      if (*next != slot) {
        at->Seek(SlotBegin(group_, *next));
        continue;
      }
      StoredValue value;
      if (!DecodeValueRecord(at->key(), at->value(), &value)) {
        return Damaged(group_, "value");
      }
      if (value.version >= *first_change &&
          !KV739_PLANTED(H9_initial_copy_chases_new_keys)) {
        Skip(value.bytes.size());
      } else if (!Add(key, value)) {
        return absl::OkStatus();
      }
      page_->cursor.assign(at->key().data() + kBeforeSlot,
                           at->key().size() - kBeforeSlot);
      at->Next();
    }
    if (!at->status().ok()) return at->status();
    page_->changes = true;
    page_->cursor.clear();
    return absl::OkStatus();
  }

  void EstimateRest(const std::vector<Slot>& slots) {
    std::string from = SpaceBegin(group_, Space::kData) + page_->cursor + '\0';
    for (size_t first = 0; first < slots.size();) {
      size_t end = first + 1;
      while (end < slots.size() && slots[end] == slots[end - 1] + 1) ++end;
      const std::string to = SlotBegin(group_, uint32_t{slots[end - 1]} + 1);
      from = std::max(from, SlotBegin(group_, slots[first]));
      if (from < to) page_->left_bytes += view_.Estimate(from, to).bytes;
      first = end;
    }
  }

  absl::Status ReadChanges() {
    page_->changes = true;
    page_->cursor = request_.cursor;
    Version after = 0;
    if (!request_.cursor.empty()) {
      Reader in(request_.cursor);
      if (!in.BigEndian64(&after) || !in.done()) return NoCursor();
    }
    const std::string end = ChangeKey(group_, request_.move + 1, 0);
    const std::unique_ptr<Cursor> at = view_.NewCursor(
        ChangeKey(group_, request_.move, 0), end, CacheUse::kLeave);
    at->Seek(ChangeKey(group_, request_.move, after + 1));
    for (; at->Valid(); at->Next()) {
      if (HasSkippedEnough()) return absl::OkStatus();
      uint64_t move = 0;
      Version version = 0;
      absl::string_view key;
      if (!ParseChangeKey(at->key(), &move, &version) ||
          !DecodeChangeRecord(at->value(), &key)) {
        return Damaged(group_, "change record");
      }
      bool full = false;
      absl::Status status = TakeChanged(key, version, &full);
      if (!status.ok() || full) return status;
      page_->cursor.clear();
      AppendBigEndian64(&page_->cursor, version);
    }
    if (!at->status().ok()) return at->status();
    page_->done = true;
    return absl::OkStatus();
  }

  // The key as the view has it, unless a later change record names it too.
  absl::Status TakeChanged(absl::string_view key, Version version, bool* full) {
    const auto known = later_versions_.find(key);
    if (known != later_versions_.end() && known->second > version) {
      Skip(0);
      return absl::OkStatus();
    }
    SetDataKey(group_, function_, key, &data_key_);
    const absl::StatusOr<StoredValue> value =
        ReadValue(view_, group_, data_key_, &value_record_);
    if (!value.ok()) return value.status();
    if (value->version > version) {
      later_versions_.emplace(key, value->version);
      Skip(value->bytes.size());
    } else {
      *full = !Add(key, *value);
    }
    return absl::OkStatus();
  }

  // False if the page is full.
  bool Add(absl::string_view key, const StoredValue& value) {
    const uint64_t bytes =
        key.size() + value.bytes.size() + kSlotRecordOverhead;
    if (!page_->records.empty() && bytes_ + bytes > max_bytes_) return false;
    bytes_ += bytes;
    page_->records.emplace_back(key, value);
    return true;
  }

  void Skip(uint64_t bytes_read) {
    ++skipped_records_;
    skipped_bytes_ += bytes_read;
  }
  bool HasSkippedEnough() const {
    return skipped_records_ >= kMaxSkippedRecords ||
           skipped_bytes_ >= kMaxSkippedBytes;
  }

  static absl::Status NoCursor() {
    return absl::InvalidArgumentError("malformed move cursor");
  }

  static constexpr size_t kBeforeSlot = 8 + 1;  // group, space

  const View& view_;
  const raft::GroupId group_;
  const SlotPageRequest& request_;
  SlotPage* const page_;
  const uint64_t max_bytes_;
  SlotFunction function_ = SlotFunction::kHash;
  uint64_t bytes_ = 0;
  uint64_t skipped_records_ = 0;
  uint64_t skipped_bytes_ = 0;
  // Of skipped keys, so that a hot key's value is not read for each change.
  absl::flat_hash_map<std::string, Version> later_versions_;
  std::string data_key_;
  std::string value_record_;
};

}  // namespace

absl::Status ReadSlotPage(const View& view, raft::GroupId group,
                          const SlotPageRequest& request, SlotPage* page) {
  *page = SlotPage();
  return SlotPageReader(view, group, request, page).Run();
}

Version VersionOfChangeCursor(absl::string_view cursor) {
  Version version = 0;
  return Reader(cursor).BigEndian64(&version) ? version : 0;
}

absl::StatusOr<std::shared_ptr<const SlotTable>> ReadSlotTable(
    const View& view, raft::GroupId group) {
  std::string record;
  const absl::StatusOr<bool> found = view.Get(SlotTableKey(group), &record);
  if (!found.ok()) return found.status();
  if (!*found) return nullptr;
  absl::StatusOr<SlotTable> table = DecodeSlotTable(record);
  if (!table.ok()) return Damaged(group, "slot table");
  return std::make_shared<const SlotTable>(*std::move(table));
}

}  // namespace kv739::kv
