// How many keys a group has, and how many bytes of keys and values. Blind
// writes read no old value, so no counter knows that: small groups are counted,
// large ones are estimated from a sample.
//
// Only slots that the group serves count, so a moving slot counts once. An
// expired key counts until the group has removed it.
#ifndef KV739_KV_SURVEY_DATA_SIZE_H_
#define KV739_KV_SURVEY_DATA_SIZE_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

struct DataSize {
  uint64_t keys = 0;
  uint64_t bytes = 0;
  bool exact = true;
};

// Reading a key is one unit of work, and so is reading a KiB.
inline constexpr uint64_t kSizeWork = 50'000;

// Less work, for a group that is being written and that `last` shows to be far
// too large for an exact count: a sample of about 5000 keys.
uint64_t SizeWorkWhileWritten(const DataSize& last);

// Exact if that takes at most `work`; an estimate takes up to twice as much.
// `table` is null if the group has none. Blocks for the disk.
absl::StatusOr<DataSize> MeasureDataSize(const View& view, raft::GroupId group,
                                         const SlotTable* table,
                                         uint64_t work = kSizeWork);

}  // namespace kv739::kv

#endif  // KV739_KV_SURVEY_DATA_SIZE_H_
