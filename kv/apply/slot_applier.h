// Applies a change of slots (kv/slots/slots.h) together with what it means for
// the clock, the feed and open transactions.
#ifndef KV739_KV_APPLY_SLOT_APPLIER_H_
#define KV739_KV_APPLY_SLOT_APPLIER_H_

#include "absl/status/statusor.h"
#include "kv/apply/key_writer.h"
#include "kv/slots/slot_writes.h"
#include "kv/transaction/open_transactions.h"

namespace kv739::kv {

// Whether the fence would leave the group without any slot.
bool FencesLastSlots(const SlotTable& table, const SlotExport& move);

// An error means that the store cannot be read.
absl::StatusOr<SlotOutcome> ApplyEncodedSlotChange(
    absl::string_view encoded, raft::GroupId group, raft::Index index,
    const OpenTransactions& open, KeyWriter* keys, Batch* batch);

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_SLOT_APPLIER_H_
