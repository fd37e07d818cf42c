#include "server/replica/expiry/expiry_schedule.h"

#include <algorithm>
#include <utility>

namespace kv739::server {

void ExpirySchedule::SetTable(std::shared_ptr<const kv::SlotTable> table) {
  if (table == table_) return;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (!table->served[slot]) {
      earliest_[slot] = kv::kNoExpiry;
    } else if (table_ == nullptr || !table_->served[slot] ||
               table_->ended[slot] != table->ended[slot]) {
      earliest_[slot] = next_ = 0;
    }
  }
  table_ = std::move(table);
}

void ExpirySchedule::Note(kv::Slot slot, kv::Millis expiry, kv::Millis now) {
  if (!table_->served[slot] || expiry >= earliest_[slot]) return;
  earliest_[slot] = expiry;
  next_ = std::min(next_, OnGroupClock(slot, now));
}

std::vector<kv::DueSearch> ExpirySchedule::TakeDue(kv::Millis now,
                                                   size_t limit) {
  std::vector<kv::DueSearch> due;
  for (uint32_t n = 0; n < kv::kSlotCount && due.size() < limit; ++n) {
    const auto slot = static_cast<kv::Slot>(turn_++ % kv::kSlotCount);
    const kv::Millis slot_now = kv::SlotClock(table_.get(), slot, now);
    if (earliest_[slot] >= slot_now) continue;
    due.push_back(
        {slot, std::exchange(earliest_[slot], kv::kNoExpiry), slot_now});
  }
  return due;
}

void ExpirySchedule::Recompute(kv::Millis now) {
  next_ = kv::kNoExpiry;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (earliest_[slot] == kv::kNoExpiry) continue;
    next_ = std::min(next_, OnGroupClock(static_cast<kv::Slot>(slot), now));
  }
}

kv::Millis ExpirySchedule::OnGroupClock(kv::Slot slot, kv::Millis now) const {
  const kv::Millis slot_now = kv::SlotClock(table_.get(), slot, now);
  const kv::Millis expiry = earliest_[slot];
  return expiry >= slot_now ? now + (expiry - slot_now)
                            : now - std::min(now, slot_now - expiry);
}

}  // namespace kv739::server
