#include "kv/scan.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "kv/expiry/expiry_index.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/slots/slot_page.h"
#include "kv/slots/slots.h"
#include "kv/transaction/open_transactions.h"
#include "kv/transaction/part_read.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

using raft::GroupId;

using Place = std::pair<uint32_t, absl::string_view>;  // slot and key

// Expired keys that one page may pass over.
constexpr uint32_t kMaxExpiredKeysOfPage = 4096;

uint32_t Bound(uint32_t wanted, uint32_t limit) {
  return wanted == 0 ? limit : std::min(wanted, limit);
}

// What a page must know of expiry and intents, from the state that it reads.
class PageRules {
 public:
  absl::Status Read(const View& view, GroupId group,
                    const ScanRequest& request) {
    const absl::StatusOr<ClockState> clock =
        ReadClock(view, group, raft::Index(1));
    if (!clock.ok() || !clock->set_at) return clock.status();
    clock_ = clock->now;
    time_ = {std::max(request.now, clock_), request.passes_intents};
    absl::Status status = open_.emplace(group).Restore(view);
    if (!status.ok() || (!clock->has_expiries && open_->intents().empty())) {
      return status;
    }
    auto table = ReadSlotTable(view, group);
    if (!table.ok()) return table.status();
    table_ = *std::move(table);
    if (!time_.passes_intents && !KV739_PLANTED(X6_get_passes_intent)) {
      FindFirstIntent(request);
    }
    return status;
  }

  // The page must end before it, even if the key does not exist yet.
  const std::optional<Place>& first_intent() const { return first_intent_; }
  Millis ClockOf(uint32_t slot) const {
    return SlotClock(table_.get(), static_cast<Slot>(slot), time_.now);
  }
  Visibility Of(uint32_t slot, absl::string_view key,
                const StoredValue& value) const {
    if (value.expiry == 0 || !open_) return Visibility::kVisible;
    return VisibilityOf(
        key, value, open_->intents(),
        SlotClock(table_.get(), static_cast<Slot>(slot), clock_),
        {ClockOf(slot), time_.passes_intents});
  }

 private:
  void FindFirstIntent(const ScanRequest& request) {
    const SlotFunction function =
        table_ != nullptr ? table_->function : SlotFunction::kHash;
    const Place start(request.slot, request.from);
    for (const auto& [index, part] : open_->prepared()) {
      for (const KeyUse& use : part->keys) {
        const Place place(SlotOf(function, use.key), use.key);
        if (use.exclusive && absl::StartsWith(use.key, request.prefix) &&
            place >= start && place.first < request.end_slot &&
            (!first_intent_ || place < *first_intent_)) {
          first_intent_ = place;
        }
      }
    }
  }

  Millis clock_ = 0;
  ReadTime time_;
  std::optional<OpenTransactions> open_;
  std::shared_ptr<const SlotTable> table_;
  std::optional<Place> first_intent_;
};

class Pager {
 public:
  Pager(const View& view, GroupId group, const ScanRequest& request,
        ScanPage* page)
      : view_(view),
        group_(group),
        request_(request),
        page_(page),
        max_keys_(Bound(request.max_keys, kMaxScanKeys)),
        max_bytes_(Bound(request.max_bytes, kMaxScanBytes)),
        cursor_(view.NewCursor(SlotBegin(group, request.slot),
                               SlotBegin(group, request.end_slot),
                               CacheUse::kFill)) {}

  absl::Status Run() {
    absl::Status status = rules_.Read(view_, group_, request_);
    if (status.ok()) status = Collect();
    const std::optional<Place>& intent = rules_.first_intent();
    if (status.ok() && intent &&
        *intent < Place(page_->next_slot, page_->next_from)) {
      EndBefore(*intent);
    }
    return status;
  }

 private:
  absl::Status Collect() {
    // What ends the page sooner says where.
    EndAt(request_.end_slot, "");
    if (!Seek(request_.slot, std::max(request_.from, request_.prefix))) {
      return absl::OkStatus();
    }
    uint32_t slot = request_.slot;
    while (cursor_->Valid()) {
      uint32_t at = 0;
      absl::string_view key;
      if (!ParseDataKey(cursor_->key(), &at, &key))
        return Damaged(group_, "key");
      if (at != slot && key < request_.prefix) {
        slot = at;
        if (!Seek(slot, request_.prefix)) break;
        continue;
      }
      slot = at;
      if (!absl::StartsWith(key, request_.prefix)) {
        // Beyond all that begin with it.
        if (++slot >= request_.end_slot || !Seek(slot, request_.prefix)) break;
        continue;
      }
      const std::optional<Place>& intent = rules_.first_intent();
      if (intent && *intent <= Place(slot, key)) return absl::OkStatus();
      bool full = false;
      absl::Status status = Take(slot, key, &full);
      if (!status.ok()) return status;
      if (full) return absl::OkStatus();
      cursor_->Next();
    }
    return cursor_->status();
  }

  // At a key that the page must wait for.
  void EndBefore(const Place& place) {
    EndAt(place.first, place.second);
    if (page_->entries.empty() && expired_ == 0) {
      page_->blocked_by = std::string(place.second);
    }
  }
  void EndAt(uint32_t slot, absl::string_view from) {
    page_->more = slot < kSlotCount;
    page_->next_slot = slot;
    page_->next_from = std::string(from);
  }
  // False: it was done often enough, the page is over.
  bool Seek(uint32_t slot, const std::string& from) {
    if (page_->seeks == kMaxScanSeeks ||
        (page_->seeks > 0 && request_.out_of_time && request_.out_of_time())) {
      EndAt(slot, from == request_.prefix ? "" : from);
      return false;
    }
    ++page_->seeks;
    cursor_->Seek(SlotBegin(group_, slot) + from);
    return true;
  }
  absl::Status Take(uint32_t slot, absl::string_view key, bool* full) {
    ScanPage::Entry entry;
    StoredValue value;
    if (!DecodeValueRecord(cursor_->key(), cursor_->value(), &value)) {
      return Damaged(group_, "value");
    }
    const Visibility visibility = rules_.Of(slot, key, value);
    if (visibility == Visibility::kExpired) {
      read_ += value.bytes.size();
      *full = ++expired_ > 1 &&
              (expired_ > kMaxExpiredKeysOfPage || read_ > kMaxScanReadBytes);
      if (*full) EndAt(slot, key);
      return absl::OkStatus();
    }
    if (visibility != Visibility::kVisible) {
      *full = true;
      EndBefore({slot, key});
      return absl::OkStatus();
    }
    const absl::string_view wanted =
        request_.keys_only ? absl::string_view() : value.bytes;
    const uint64_t bytes = key.size() + wanted.size() + kScanEntryOverhead;
    *full = !page_->entries.empty() &&
            (page_->entries.size() == max_keys_ ||
             page_->bytes + bytes > max_bytes_ ||
             read_ + value.bytes.size() > kMaxScanReadBytes);
    if (*full) {
      EndAt(slot, key);
      return absl::OkStatus();
    }
    entry.key = std::string(key);
    entry.version = value.version;
    entry.value = std::string(wanted);
    entry.expiry = value.expiry;
    entry.ttl_ms = value.TimeLeft(rules_.ClockOf(slot));
    page_->entries.push_back(std::move(entry));
    page_->bytes += bytes;
    read_ += value.bytes.size();
    return absl::OkStatus();
  }

  const View& view_;
  const GroupId group_;
  const ScanRequest& request_;
  ScanPage* const page_;
  const uint64_t max_keys_;
  const uint64_t max_bytes_;
  uint64_t read_ = 0;
  uint32_t expired_ = 0;
  PageRules rules_;
  const std::unique_ptr<Cursor> cursor_;
};

// As ServedSlots::EndOfServed(), as the view has it.
absl::StatusOr<uint32_t> StoredEnd(const View& view, GroupId group,
                                   uint32_t slot, uint32_t end) {
  const absl::StatusOr<std::shared_ptr<const SlotTable>> table =
      ReadSlotTable(view, group);
  if (!table.ok()) return table.status();
  if (*table == nullptr) return end;
  while (slot < end && (*table)->served[slot]) ++slot;
  return slot;
}

}  // namespace

absl::Status ScanGroup(const View& view, GroupId group,
                       const ScanRequest& request, ScanPage* page,
                       const ServedSlots* served) {
  // The group may have been taken from this store meanwhile; that there are no
  // keys would not be true then.
  std::string record;
  const absl::StatusOr<Meta> meta =
      ReadMeta(group, view.Get(MetaKey(group), &record), record);
  if (!meta.ok()) return meta.status();
  page->group = group;
  page->serial = meta->last_version;
  const uint32_t end = std::min(request.end_slot, kSlotCount);
  std::optional<uint32_t> end_of_served;
  if (served != nullptr) {
    end_of_served = served->EndOfServed(meta->applied.index, request.slot, end);
  }
  if (!end_of_served) {
    const absl::StatusOr<uint32_t> stored =
        StoredEnd(view, group, request.slot, end);
    if (!stored.ok()) return stored.status();
    end_of_served = *stored;
  }
  if (*end_of_served == request.slot && request.slot < end) {
    page->served = false;
    page->more = true;
    page->next_slot = request.slot;
    page->next_from = request.from;
    return absl::OkStatus();
  }
  if (*end_of_served == end) return Pager(view, group, request, page).Run();
  ScanRequest of_served = request;
  of_served.end_slot = *end_of_served;
  return Pager(view, group, of_served, page).Run();
}

}  // namespace kv739::kv
