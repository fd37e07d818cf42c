#include "kv/slots/lease_index.h"

#include <memory>

#include "kv/format/records.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {

absl::Status FindLeases(const View& view, raft::GroupId group,
                        const SlotTable& table, const std::vector<Slot>& slots,
                        Millis clock, std::vector<Expire::Key>* leases) {
  const std::unique_ptr<Cursor> at = view.NewCursor(
      ExpiryKey(group, 0), ExpiryKey(group, kSlotCount), CacheUse::kFill);
  std::string data_key;
  std::string record;
  size_t bytes = 0;
  for (const Slot slot : slots) {
    const std::string end = ExpiryKey(group, slot + 1u);
    for (at->Seek(LeaseKey(group, slot, SlotClock(&table, slot, clock)));
         at->Valid() && at->key() < end; at->Next()) {
      Slot indexed = 0;
      Millis expiry = 0;
      absl::string_view key;
      if (!ParseExpiryKey(at->key(), &indexed, &expiry, &key)) {
        return Damaged(group, "expiry index");
      }
      SetDataKey(group, table.function, key, &data_key);
      const auto value = ReadValue(view, group, data_key, &record);
      if (!value.ok()) return value.status();
      if (value->expiry != (expiry & ~kLeaseMark)) continue;
      bytes += key.size() + record.size();
      if (bytes > kMaxLeaseBytes) {
        return absl::ResourceExhaustedError("the group has too many leases");
      }
      leases->push_back({std::string(key), value->expiry});
    }
    if (!at->status().ok()) return at->status();
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Expire::Key>> FindServedLeases(
    const View& view, raft::GroupId group, const SlotTable* table,
    Millis clock) {
  std::vector<Expire::Key> leases;
  if (table == nullptr) return leases;
  std::vector<Slot> slots;
  for (Slot slot = 0; slot < kSlotCount; ++slot) {
    if (table->served[slot]) slots.push_back(slot);
  }
  absl::Status status = FindLeases(view, group, *table, slots, clock, &leases);
  if (!status.ok()) return status;
  return leases;
}

}  // namespace kv739::kv
