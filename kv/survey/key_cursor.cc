#include "kv/survey/key_cursor.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/format/records.h"

namespace kv739::kv {
namespace {

// A close bound keeps the store from passing the deleted keys beyond it.
std::string EndOfKeyRange(const KeyRange& range) {
  auto slots = static_cast<uint32_t>(range.slots.size());
  while (slots > 0 && !range.slots[slots - 1]) --slots;
  const std::string end = PrefixEnd(range.prefixes.back());
  return slots == 0 || end.empty() ? SlotBegin(range.group, slots)
                                   : SlotBegin(range.group, slots - 1) + end;
}

}  // namespace

KeyCursor::KeyCursor(const View& view, KeyRange* rest, StepBudget budget)
    : rest_(*rest),
      left_(budget),
      at_(view.NewCursor(SlotBegin(rest->group, 0), EndOfKeyRange(*rest),
                         CacheUse::kLeave)),
      slot_(rest->next.slot) {
  const std::string& key = rest->next.key;
  seek_ = IsWanted(slot_, key) ? SlotBegin(rest->group, slot_) + key
                               : After(slot_, key);
}

bool KeyCursor::IsWanted(uint32_t slot, absl::string_view key) const {
  const auto next = std::ranges::upper_bound(rest_.prefixes, key);
  return slot < rest_.slots.size() && rest_.slots[slot] &&
         next != rest_.prefixes.begin() && absl::StartsWith(key, *(next - 1));
}

std::string KeyCursor::After(uint32_t slot, absl::string_view key) const {
  auto next = std::ranges::upper_bound(rest_.prefixes, key);
  while (slot < rest_.slots.size() &&
         (!rest_.slots[slot] || next == rest_.prefixes.end())) {
    ++slot;
    next = rest_.prefixes.begin();
  }
  return SlotBegin(rest_.group, slot) +
         (slot < rest_.slots.size() ? *next : "");
}

bool KeyCursor::NextKey() {
  while (true) {
    seek_.empty() ? at_->Next() : at_->Seek(std::exchange(seek_, {}));
    if (!at_->Valid()) return false;
    if (!ParseDataKey(at_->key(), &slot_, &key_)) {
      damage_ = Damaged(rest_.group, "key");
      return false;
    }
    if (left_.keys == 0 || left_.bytes == 0) return false;
    --left_.keys;
    left_.bytes -= std::min<uint64_t>(left_.bytes, at_->value().size());
    if (IsWanted(slot_, key_)) return true;
    seek_ = After(slot_, key_);
  }
}

bool KeyCursor::Next() {
  if (!NextKey()) return false;
  if (DecodeValueRecord(at_->key(), at_->value(), &value_)) return true;
  damage_ = Damaged(rest_.group, "value");
  return false;
}

void KeyCursor::SkipTo(absl::string_view key) {
  seek_ = absl::StrCat(SlotBegin(rest_.group, slot_), key);
}

absl::StatusOr<bool> KeyCursor::Finish() {
  if (!damage_.ok()) return damage_;
  if (!at_->status().ok()) return at_->status();
  if (!at_->Valid()) return true;
  rest_.next = {slot(), std::string(key_)};
  return false;
}

}  // namespace kv739::kv
