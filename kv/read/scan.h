// One page of the keys of a group, in the order in which the store has them: by
// slot, then by key. Bounded in what it holds and in what it looks at, so that
// a thread that serves others too is not held for long; a page may end
// anywhere, and says where the next one begins.
#ifndef KV739_KV_READ_SCAN_H_
#define KV739_KV_READ_SCAN_H_

#include <cstdint>

#include "absl/status/status.h"
#include "kv/base/types.h"
#include "kv/request/scan_page.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

// Of one page: bytes of values that are read, which are more than it holds when
// keys alone are wanted,
inline constexpr uint64_t kMaxScanReadBytes = 4 << 20;
// ... and places that are looked for: a prefix may match few keys, and is
// looked for in each slot that the index does not rule out.
inline constexpr uint32_t kMaxScanSeeks = 512;

struct SlotTable;

// See StateReader::Scan(). `table` is the view's, or null if it has none.
absl::Status ScanGroup(const View& view, raft::GroupId group,
                       const SlotTable* table, const ScanRequest& request,
                       ScanPage* page);

}  // namespace kv739::kv

#endif  // KV739_KV_READ_SCAN_H_
