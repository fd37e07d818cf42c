#include "kv/key_count.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/key_selection.h"

namespace kv739::kv {

bool KeyCount::IsWanted(uint32_t slot) const {
  const std::vector<Slot>& slots = request_.scope.slots;
  return table_->served[slot] &&
         (slots.empty() || absl::c_binary_search(slots, slot));
}

absl::StatusOr<bool> KeyCount::Step(uint64_t bytes) {
  // What they cost, in bytes of values.
  constexpr uint64_t kKeyCost = 256;
  constexpr uint64_t kSeekCost = 4096;
  if (cursor_ == nullptr) {
    cursor_ = view_->NewCursor(SlotBegin(group_, 0),
                               SlotBegin(group_, kSlotCount), CacheUse::kLeave);
  }
  const KeySelection selection(request_.scope.prefix, KeyKinds::kPages);
  for (uint64_t read = 0; slot_ < kSlotCount; ++slot_, within_slot_ = false) {
    if (!IsWanted(slot_)) continue;
    if (read >= bytes) return false;
    const std::string start = SlotBegin(group_, slot_);
    if (!std::exchange(within_slot_, true)) {
      cursor_->Seek(start + selection.first());
      read += kSeekCost;
    }
    const Millis now =
        SlotClock(table_.get(), static_cast<Slot>(slot_), request_.now);
    while (cursor_->Valid() && absl::StartsWith(cursor_->key(), start)) {
      uint32_t slot = 0;
      absl::string_view key;
      StoredValue value;
      if (!ParseDataKey(cursor_->key(), &slot, &key) ||
          !DecodeValueRecord(cursor_->key(), cursor_->value(), &value)) {
        return Damaged(group_, "value");
      }
      read += kKeyCost + value.bytes.size();
      if (selection.Has(key)) {
        if (!value.IsDue(now)) checksum_.Add(key, value.ItemAt(now));
        cursor_->Next();
      } else if (const std::optional<std::string> next = selection.After(key)) {
        cursor_->Seek(start + *next);
      } else {
        break;
      }
      if (read >= bytes) return false;
    }
    if (!cursor_->status().ok()) return cursor_->status();
  }
  return true;
}

}  // namespace kv739::kv
