// What the slots of a move hold on one member of the group that gives them
// away. It reads all keys once, and from then on only what has changed: so it
// is up to date soon when the slots are fenced.
//
// It shares no code with the pages that carry the keys (kv/slots/slot_page.h):
// what one of them overlooks the other one finds.
//
// Threads: one caller at a time, any thread.
#ifndef KV739_KV_SLOTS_SLOT_CHECKSUM_H_
#define KV739_KV_SLOTS_SLOT_CHECKSUM_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/slots/slot_sum.h"
#include "kv/survey/key_cursor.h"
#include "raft/types.h"

namespace kv739::kv {

struct SlotCount {
  raft::Index applied;  // of the state that was counted
  bool fenced = false;  // it stays like this
  SlotSum sum;
  bool operator==(const SlotCount&) const = default;
};

class SlotChecksum {
 public:
  SlotChecksum(raft::GroupId group, uint64_t move)
      : group_(group), move_(move) {}

  // Counts a new view, and keeps it until the next one. The first count takes
  // several steps, of which only the first takes a view, and only the last has
  // a result. NOT_FOUND when the view has no such group, or the group gives
  // nothing away by this move.
  absl::StatusOr<std::optional<SlotCount>> Step(
      absl::FunctionRef<std::unique_ptr<View>()> new_view, StepBudget budget);
  // All keys were read; the rest is quick.
  bool begun() const { return view_ != nullptr && count_all_ == nullptr; }

 private:
  absl::Status Follow(std::shared_ptr<const View> view);
  absl::Status CountChanges(const View& view);
  // Adds the key as `view` has it, or takes it away.
  absl::Status Count(const View& view, absl::string_view key, bool add);

  const raft::GroupId group_;
  const uint64_t move_;
  SlotFunction function_ = SlotFunction::kHash;
  std::shared_ptr<const View> view_;  // that `count_` is of; null: of none
  SteppedSum<SlotSum> count_all_;     // until all its keys are read
  Version last_version_ = 0;
  SlotCount count_;
  std::string data_key_;  // kept for their memory
  std::string record_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_SLOTS_SLOT_CHECKSUM_H_
