#include "kv/read/scan.h"

#include <algorithm>
#include <bitset>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/base/page_key.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/index/index_search.h"
#include "kv/read/joined_hash.h"
#include "kv/read/page_rules.h"
#include "kv/request/range.h"
#include "kv/slots/slots.h"

namespace kv739::kv {
namespace {

// The keys of some kinds whose owners have a prefix. In each slot they are in
// two runs, because pages are stored apart from their owners.
class KeySelection {
 public:
  KeySelection(absl::string_view prefix, KeyKinds kinds)
      : prefix_(prefix),
        pages_(kinds >= KeyKinds::kPages ? absl::StrCat(kPagePrefix, prefix)
                                         : prefix_),
        kinds_(kinds) {}

  // No selected key is below it.
  const std::string& first() const { return std::min(prefix_, pages_); }
  bool Has(absl::string_view key) const {
    return absl::StartsWith(OwnerOfKey(key), prefix_) && IsOfKinds(key, kinds_);
  }
  // Where to go on after a key that is not selected. None: in the next slot.
  std::optional<std::string> After(absl::string_view key) const {
    if (!absl::StartsWith(key, prefix_) && !absl::StartsWith(key, pages_)) {
      if (key < first()) return first();
      const std::string& second = std::max(prefix_, pages_);
      return key < second ? std::optional(second) : std::nullopt;
    }
    if (kinds_ >= KeyKinds::kPages) return std::string(key) + '\0';
    // All longer keys with this start are hidden too.
    std::string end = PrefixEnd(key.substr(0, kMaxKeyBytes));
    return end.empty() ? std::nullopt : std::optional(std::move(end));
  }

 private:
  std::string prefix_;
  std::string pages_;
  KeyKinds kinds_;
};

using raft::GroupId;

using Place = std::pair<uint32_t, absl::string_view>;  // slot and key

// Only backups and restores ask for pages, and they read each key once.
CacheUse CacheUseOf(const ScanRequest& request) {
  return request.kinds == KeyKinds::kPages ? CacheUse::kLeave : CacheUse::kFill;
}

class Pager {
 public:
  Pager(const View& view, GroupId group, const ScanRequest& request,
        ScanPage* page)
      : view_(view),
        group_(group),
        request_(request),
        selection_(request.prefix, request.kinds),
        page_(page),
        max_keys_(request.key_limit()),
        max_bytes_(request.byte_limit()),
        cursor_(view.NewCursor(SlotBegin(group, request.slot),
                               SlotBegin(group, request.end_slot),
                               CacheUseOf(request))) {}

  absl::Status Run(const SlotTable* table) {
    absl::Status status = rules_.Read(view_, group_, table, request_);
    if (status.ok() && table != nullptr) status = FindSlots(table->function);
    if (!status.ok()) return status;
    FindFirstIntent();
    status = Collect();
    if (status.ok() && intent_ &&
        *intent_ < Place(page_->next_slot, page_->next_from)) {
      EndBefore(*intent_);
    }
    return status;
  }

 private:
  absl::Status FindSlots(SlotFunction function) {
    // A seek costs at least as much as this many records of the index.
    constexpr uint32_t kIndexKeysOfSeek = 8;
    const uint32_t seeks =
        std::min(request_.end_slot - request_.slot - 1, kMaxScanSeeks);
    // The index has no pages, and these can outlive their owners.
    if (request_.prefix.empty() || request_.kinds > KeyKinds::kLong ||
        seeks == 0) {
      return absl::OkStatus();
    }
    if (const auto slot = SlotOfPrefix(function, request_.prefix)) {
      slots_.reset().set(*slot);
      return absl::OkStatus();
    }
    const auto found = FindSlotsOfPrefix(
        view_, group_, function, request_.prefix, kIndexKeysOfSeek * seeks);
    if (found.ok()) slots_ = *found;
    return found.status();
  }

  void FindFirstIntent() {
    const Place start(request_.slot, request_.from);
    for (const absl::string_view key : rules_.held_keys()) {
      const Place place(SlotOf(rules_.function(), key), key);
      if (selection_.Has(key) && place >= start &&
          place.first < request_.end_slot && (!intent_ || place < *intent_)) {
        intent_ = place;
      }
    }
  }

  absl::Status Collect() {
    // What ends the page sooner says where.
    EndAt(request_.end_slot, "");
    uint32_t slot = request_.slot;
    if (!Seek(&slot, std::max(request_.from, selection_.first()))) {
      return absl::OkStatus();
    }
    while (cursor_->Valid()) {
      uint32_t at = 0;
      absl::string_view key;
      if (!ParseDataKey(cursor_->key(), &at, &key))
        return Damaged(group_, "key");
      if (at != slot && key < selection_.first()) {
        slot = at;
        if (!Seek(&slot, selection_.first())) break;
        continue;
      }
      slot = at;
      if (!selection_.Has(key)) {
        // A page cannot end here: clients find a position's slot from its key.
        if (const std::optional<std::string> next = selection_.After(key)) {
          cursor_->Seek(SlotBegin(group_, slot) + *next);
        } else if (++slot; !Seek(&slot, selection_.first())) {
          break;
        }
        continue;
      }
      if (intent_ && *intent_ <= Place(slot, key)) return absl::OkStatus();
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
  // Moves `*slot` on to one that may have keys. False: the page is over.
  bool Seek(uint32_t* slot, absl::string_view from) {
    for (; *slot < request_.end_slot && !slots_[*slot]; ++*slot) {
      from = selection_.first();
    }
    if (*slot >= request_.end_slot) return false;
    if (page_->seeks == kMaxScanSeeks ||
        (page_->seeks > 0 && request_.out_of_time && request_.out_of_time())) {
      EndAt(*slot, from == selection_.first() ? "" : from);
      return false;
    }
    ++page_->seeks;
    cursor_->Seek(absl::StrCat(SlotBegin(group_, *slot), from));
    return true;
  }
  absl::Status Take(uint32_t slot, absl::string_view key, bool* full) {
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
    std::string joined;
    absl::Status status = JoinListedHash(view_, group_, static_cast<Slot>(slot),
                                         key, request_, &value, &joined);
    if (!status.ok()) return status;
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
    page_->entries.push_back(
        rules_.EntryOf(slot, key, value, request_.keys_only));
    page_->bytes += bytes;
    read_ += value.bytes.size();
    return absl::OkStatus();
  }

  const View& view_;
  const GroupId group_;
  const ScanRequest& request_;
  const KeySelection selection_;
  ScanPage* const page_;
  const uint64_t max_keys_;
  const uint64_t max_bytes_;
  uint64_t read_ = 0;
  uint32_t expired_ = 0;
  PageRules rules_;
  std::bitset<kSlotCount> slots_ = ~std::bitset<kSlotCount>();  // to search
  std::optional<Place> intent_;  // the first that the page must wait for
  const std::unique_ptr<Cursor> cursor_;
};

}  // namespace

absl::Status ScanGroup(const View& view, GroupId group, const SlotTable* table,
                       const ScanRequest& request, ScanPage* page) {
  // The group may have been taken from this store meanwhile; that there are no
  // keys would not be true then.
  std::string record;
  const absl::StatusOr<Meta> meta =
      ReadMeta(group, view.Get(MetaKey(group), &record), record);
  if (!meta.ok()) return meta.status();
  page->group = group;
  page->serial = meta->last_version;
  const uint32_t end = std::min(request.end_slot, kSlotCount);
  uint32_t end_of_served = table == nullptr ? end : request.slot;
  while (end_of_served < end && table->served[end_of_served]) ++end_of_served;
  if (end_of_served == request.slot && request.slot < end) {
    page->served = false;
    page->more = true;
    page->next_slot = request.slot;
    page->next_from = request.from;
    return absl::OkStatus();
  }
  ScanRequest of_served = request;
  of_served.end_slot = end_of_served;
  return Pager(view, group, of_served, page).Run(table);
}

}  // namespace kv739::kv
