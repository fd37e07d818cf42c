// The checksum of a group's keys in one view, for a backup or a restore to
// compare with. It shares no code with the scans and events that carry the
// keys.
//
// Threads: one caller at a time, any thread.
#ifndef KV739_KV_KEY_COUNT_H_
#define KV739_KV_KEY_COUNT_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "kv/format/control.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"

namespace kv739::kv {

class KeyCount {
 public:
  // `table` is that of the view.
  KeyCount(std::unique_ptr<View> view, raft::GroupId group,
           std::shared_ptr<const SlotTable> table, CountKeys request)
      : view_(std::move(view)),
        group_(group),
        table_(std::move(table)),
        request_(std::move(request)) {}

  // Reads about this many bytes. True: all keys are counted.
  absl::StatusOr<bool> Step(uint64_t bytes);
  const StateChecksum& checksum() const { return checksum_; }

 private:
  bool IsWanted(uint32_t slot) const;

  const std::unique_ptr<View> view_;
  const raft::GroupId group_;
  const std::shared_ptr<const SlotTable> table_;
  const CountKeys request_;
  std::unique_ptr<Cursor> cursor_;
  uint32_t slot_ = 0;
  bool within_slot_ = false;  // the cursor stands at its next key
  StateChecksum checksum_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_KEY_COUNT_H_
