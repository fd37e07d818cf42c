// What a leader knows of the expiry index: for each served slot, a time before
// which it has no record. It only computes. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_EXPIRY_EXPIRY_SCHEDULE_H_
#define KV739_SERVER_REPLICA_EXPIRY_EXPIRY_SCHEDULE_H_

#include <cstddef>
#include <memory>
#include <vector>

#include "kv/expiry/expiry_index.h"
#include "kv/slots/slots.h"

namespace kv739::server {

class ExpirySchedule {
 public:
  // On the group's clock; kv::kNoExpiry if the index is empty. It rises only in
  // Recompute().
  kv::Millis next() const { return next_; }

  // Slots that have arrived since the last table must be searched.
  void SetTable(std::shared_ptr<const kv::SlotTable> table);
  // The index may have a record of this expiry, on the slot's clock.
  void Note(kv::Slot slot, kv::Millis expiry, kv::Millis now);
  // Up to `limit` slots that are due, in turn. Each is taken for empty until
  // Note() says otherwise.
  std::vector<kv::DueSearch> TakeDue(kv::Millis now, size_t limit);
  void Recompute(kv::Millis now);

  kv::Slot SlotOf(absl::string_view key) const {
    return kv::SlotOf(table_->function, key);
  }

 private:
  kv::Millis OnGroupClock(kv::Slot slot, kv::Millis now) const;

  std::shared_ptr<const kv::SlotTable> table_;
  std::vector<kv::Millis> earliest_ =
      std::vector<kv::Millis>(kv::kSlotCount, kv::kNoExpiry);
  kv::Millis next_ = kv::kNoExpiry;
  uint32_t turn_ = 0;  // the slot at which the next search starts
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_EXPIRY_SCHEDULE_H_
