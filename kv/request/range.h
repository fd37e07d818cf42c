// Scans, and ranges in key order, for clients and front ends.
#ifndef KV739_KV_REQUEST_RANGE_H_
#define KV739_KV_REQUEST_RANGE_H_

#include <optional>

#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::kv {

// For one page in the order of slots.
Request ScanPageRequest(ScanRequest scan, bool stale = false);
// For one page. The client's engine fills it from all groups, up to its limits
// or the end of the range.
Request RangeRequest(ScanRequest range, bool stale = false);

// The slot of all keys that begin with `prefix`, if a hash tag determines it.
std::optional<Slot> SlotOfPrefix(SlotFunction function,
                                 absl::string_view prefix);

inline bool IsSlow(RangeMethod method) { return method > RangeMethod::kIndex; }
inline bool IsFast(const ScanPage& page) {
  return page.method && !IsSlow(*page.method);
}
const char* NameOf(RangeMethod method);
// Why the method is slow and how to avoid it; empty for a fast one.
const char* AdviceFor(RangeMethod method);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_RANGE_H_
