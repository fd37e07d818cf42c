// The group's clock and the index of expiries in the store. The index may name
// keys that have another expiry by now, or none; the value decides.
#ifndef KV739_KV_EXPIRY_EXPIRY_INDEX_H_
#define KV739_KV_EXPIRY_EXPIRY_INDEX_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/format/control.h"
#include "kv/store/engine.h"

namespace kv739::kv {

inline constexpr Millis kNoExpiry = ~Millis{0};
// In the expiry of an index record: see kv/slots/lease_index.h.
inline constexpr Millis kLeaseMark = Millis{1} << 63;

struct ClockState {
  Millis now = 0;             // the highest time that an entry has carried
  bool has_expiries = false;  // a key has had an expiry at some time
  // Not stored: changes with each entry that carries a time. Zero if the group
  // has never had one.
  raft::Index set_at;
  // As in SetDate. It has a record of its own, which ReadClock() leaves out.
  int64_t start_date = kNoStartDate;
};
// `applied` becomes ClockState::set_at.
absl::StatusOr<ClockState> ReadClock(const View& view, raft::GroupId group,
                                     raft::Index applied);
void WriteClock(raft::GroupId group, const ClockState& clock, Batch* batch);

// With only a slot, the start of its range.
std::string ExpiryKey(raft::GroupId group, uint32_t slot, Millis expiry = 0,
                      absl::string_view key = "");
bool ParseExpiryKey(absl::string_view whole, Slot* slot, Millis* expiry,
                    absl::string_view* key);

// A search in one slot. Times are on the slot's clock.
struct DueSearch {
  Slot slot = 0;
  Millis from = 0;  // the index has nothing earlier
  Millis now = 0;
};
// Adds index records that are due, until `keys` has `limit`. Returns the expiry
// of the first record that it leaves, or kNoExpiry.
absl::StatusOr<Millis> FindDueKeys(const View& view, raft::GroupId group,
                                   const DueSearch& search, size_t limit,
                                   std::vector<Expire::Key>* keys);
// The same for several slots, until `keys` has `limit`. Adds the result of each
// search that it has made to `next`.
absl::Status FindDueKeys(const View& view, raft::GroupId group,
                         absl::Span<const DueSearch> searches, size_t limit,
                         std::vector<Expire::Key>* keys,
                         std::vector<Millis>* next);

// Checks the next index records against their values. `from` begins as "", and
// becomes none at the end of the index.
absl::StatusOr<SweepExpiries> FindStaleExpiries(
    const View& view, raft::GroupId group, SlotFunction function,
    std::optional<std::string>* from);

}  // namespace kv739::kv

#endif  // KV739_KV_EXPIRY_EXPIRY_INDEX_H_
