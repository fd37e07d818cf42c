// What the source of a move gives: pages of the keys of its slots, and of what
// has changed since. Read from a view, by any thread, on any replica.
#ifndef KV739_KV_SLOT_PAGE_H_
#define KV739_KV_SLOT_PAGE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

struct SlotPageRequest {
  uint64_t move = 0;
  // False: the keys of the move's slots that have not changed since the move
  // began, in the store's order; `cursor` is
  // slot(2, big-endian) and key of the last one that was read. True: the keys
  // that change records name, with their values in this view; `cursor` is the
  // version (8, big-endian) of the last record that was read. Empty: from the
  // beginning.
  bool changes = false;
  std::string cursor;
  // Of keys and values, with kSlotRecordOverhead for each; one record always
  // fits. More than kMaxSlotPageBytes counts as that.
  uint64_t max_bytes = 256 << 10;
  bool estimate = true;  // sets SlotPage::left_bytes
};
inline constexpr uint64_t kSlotRecordOverhead = 16;
inline constexpr uint64_t kMaxSlotPageBytes = 1 << 20;
// What one page may skip because a later change replaces it. Under heavy writes
// that is most of what it reads.
inline constexpr uint64_t kMaxSkippedRecords = 16384;
inline constexpr uint64_t kMaxSkippedBytes = 8 << 20;

struct SlotPage {
  raft::Index applied;  // of the view
  std::vector<SlotRecord> records;
  // Where the next page begins. When all keys were read, it is the first one of
  // the changes.
  bool changes = false;
  std::string cursor;
  bool done = false;    // of changes: there are no more in this view
  bool fenced = false;  // and there will be none
  Version last_version = 0;
  std::optional<Handover> handover;  // with `done` and `fenced`
  uint64_t left_bytes = 0;           // of keys behind this page, about
};

// NOT_FOUND when the view has no such group or the group exports no such move,
// INVALID_ARGUMENT for a cursor that is none.
absl::Status ReadSlotPage(const View& view, raft::GroupId group,
                          const SlotPageRequest& request, SlotPage* page);

// The version in the cursor of a page of changes; 0 if there is none.
Version VersionOfChangeCursor(absl::string_view cursor);

// The group's table as the view has it; null when it has none.
absl::StatusOr<std::shared_ptr<const SlotTable>> ReadSlotTable(
    const View& view, raft::GroupId group);

}  // namespace kv739::kv

#endif  // KV739_KV_SLOT_PAGE_H_
