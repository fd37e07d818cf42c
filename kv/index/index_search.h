// The searches of a leader for its next entry that fills or sweeps the index,
// and that of a scan for the slots that are worth a seek. Each does a bounded
// amount of work, and blocks for the disk.
#ifndef KV739_KV_INDEX_INDEX_SEARCH_H_
#define KV739_KV_INDEX_INDEX_SEARCH_H_

#include <bitset>
#include <cstddef>

#include "absl/status/statusor.h"
#include "kv/index/key_index.h"
#include "kv/slots/slots.h"

namespace kv739::kv {

// Every replica reads the keys of an entry while it applies it.
inline constexpr size_t kKeysOfIndexEntry = 512;

// The view is no older than `sorted`, which is not complete.
absl::StatusOr<FillIndex> FindKeysToIndex(const View& view, raft::GroupId group,
                                          const SortedPrefix& sorted,
                                          size_t max_keys = kKeysOfIndexEntry);

// One step of sweep number `sweep`, from the key `from` on. The view is no
// older than `table`. `swept` is an earlier table under which no sweep was due,
// or null.
absl::StatusOr<SweepIndex> FindKeysToSweep(
    const View& view, raft::GroupId group, const SlotTable& table,
    const SlotTable* swept, uint64_t sweep, absl::string_view from,
    size_t max_keys = kKeysOfIndexEntry);

// The slots that may have keys with the prefix. Those are all slots if the
// index is incomplete, or has more than `max_keys` such keys.
absl::StatusOr<std::bitset<kSlotCount>> FindSlotsOfPrefix(
    const View& view, raft::GroupId group, SlotFunction function,
    absl::string_view prefix, size_t max_keys);

}  // namespace kv739::kv

#endif  // KV739_KV_INDEX_INDEX_SEARCH_H_
