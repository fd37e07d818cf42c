// What a change of slots (kv/slots/slots.h) writes to a group's state.
#ifndef KV739_KV_SLOTS_SLOT_WRITES_H_
#define KV739_KV_SLOTS_SLOT_WRITES_H_

#include <memory>

#include "absl/status/statusor.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct SlotOutcome {
  absl::Status rejection;                  // the same on all replicas
  std::shared_ptr<const SlotTable> table;  // null: unchanged
  Version last_version = 0;  // the group's next versions must be higher
  bool adds_expiries = false;
  bool deletes_slots = false;
  bool settles = false;  // intents may be left in slots that are not served
};

// Adds the data writes of a change to `batch`, with their expiry index. The
// caller stores the new table. `before` is null if the group has none. An error
// means that the store cannot be read.
absl::StatusOr<SlotOutcome> WriteSlotChange(const Engine& engine,
                                            raft::GroupId group,
                                            const SlotTable* before,
                                            const SlotChange& change,
                                            const FencePoint& point,
                                            bool has_expiries, Batch* batch);

}  // namespace kv739::kv

#endif  // KV739_KV_SLOTS_SLOT_WRITES_H_
