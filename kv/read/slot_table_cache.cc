#include "kv/read/slot_table_cache.h"

#include <utility>

#include "kv/format/records.h"

namespace kv739::kv {

absl::StatusOr<std::shared_ptr<const SlotTable>> SlotTableCache::Read(
    const View& view, raft::GroupId group) {
  std::string record;
  const absl::StatusOr<bool> found = view.Get(SlotTableKey(group), &record);
  if (!found.ok()) return found.status();
  if (!*found) return nullptr;
  const std::scoped_lock lock(mutex_);
  if (table_ == nullptr || record != record_) {
    absl::StatusOr<SlotTable> table = DecodeSlotTable(record);
    if (!table.ok()) return Damaged(group, "slot table");
    table_ = std::make_shared<const SlotTable>(*std::move(table));
    record_ = std::move(record);
  }
  return table_;
}

}  // namespace kv739::kv
