// The keys of leases and locks, whose times to live do not run while their
// group is down. Each has a second record in the expiry index, behind all
// others of its slot. A record counts only while its key has that expiry.
#ifndef KV739_KV_SLOTS_LEASE_INDEX_H_
#define KV739_KV_SLOTS_LEASE_INDEX_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/expiry/expiry_index.h"
#include "kv/slots/slots.h"

namespace kv739::kv {

// Of the keys and values of the leases that one log entry names.
inline constexpr size_t kMaxLeaseBytes = 4 << 20;

inline std::string LeaseKey(raft::GroupId group, uint32_t slot, Millis expiry,
                            absl::string_view key = "") {
  return ExpiryKey(group, slot, expiry | kLeaseMark, key);
}

// Adds the leases of `slots` that are alive at the group's `clock`.
// RESOURCE_EXHAUSTED: they exceed kMaxLeaseBytes, and only some were added.
absl::Status FindLeases(const View& view, raft::GroupId group,
                        const SlotTable& table, const std::vector<Slot>& slots,
                        Millis clock, std::vector<Expire::Key>* leases);
// The same for all slots that the group serves. `table` may be null.
absl::StatusOr<std::vector<Expire::Key>> FindServedLeases(
    const View& view, raft::GroupId group, const SlotTable* table,
    Millis clock);

}  // namespace kv739::kv

#endif  // KV739_KV_SLOTS_LEASE_INDEX_H_
