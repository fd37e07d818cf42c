// Reads a group's keys in steps, for work in the background. A cursor of the
// store keeps replaced files on the disk, so each step has its own KeyCursor,
// and only a KeyRange lasts from one step to the next.
//
// The code that copies keys (scans, ranges, the pages of a move) must not use
// it, because the checksums that check those copies do.
#ifndef KV739_KV_SURVEY_KEY_CURSOR_H_
#define KV739_KV_SURVEY_KEY_CURSOR_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/format/control.h"
#include "kv/format/stored_value.h"
#include "kv/store/engine.h"

namespace kv739::kv {

// The keys that remain to be read.
struct KeyRange {
  raft::GroupId group;
  std::vector<bool> slots;  // the slots beyond its size are left out
  std::vector<std::string> prefixes = {""};  // at least one; sorted, disjoint
  DataPosition next = {};
};

// A step ends at either limit. A key that a seek finds counts, wanted or not.
struct StepBudget {
  uint64_t keys = UINT64_MAX;
  uint64_t bytes = UINT64_MAX;
};

class KeyCursor {
 public:
  KeyCursor(const View& view, KeyRange* rest, StepBudget budget = {});

  // Moves to the next key, and decodes its value. False ends the step.
  bool Next();
  // The same without the value.
  bool NextKey();
  // The next move skips the current slot's keys below this one.
  void SkipTo(absl::string_view key);
  // True if the range has ended. Otherwise the next step begins with the
  // current key, so a caller may leave its loop at a key that it cannot take.
  absl::StatusOr<bool> Finish();

  Slot slot() const { return static_cast<Slot>(slot_); }
  absl::string_view key() const { return key_; }
  const StoredValue& value() const { return value_; }

 private:
  bool IsWanted(uint32_t slot, absl::string_view key) const;
  // The store's key at which the range continues after one that is not wanted.
  std::string After(uint32_t slot, absl::string_view key) const;

  KeyRange& rest_;
  StepBudget left_;
  const std::unique_ptr<Cursor> at_;
  std::string seek_;  // unless it is empty, the next move goes there
  uint32_t slot_;
  absl::string_view key_;
  StoredValue value_;
  absl::Status damage_;
};

// Each call is one step, and the last one returns the sum. Any thread.
template <typename Sum>
using SteppedSum =
    absl::AnyInvocable<absl::StatusOr<std::optional<Sum>>(StepBudget)>;

// Calls `add(cursor, &sum)` at each key of the range.
template <typename Sum, typename Add>
SteppedSum<Sum> SumKeys(const std::shared_ptr<const View>& view, KeyRange range,
                        Sum sum, const Add& add) {
  return [=](StepBudget budget) mutable -> absl::StatusOr<std::optional<Sum>> {
    KeyCursor at(*view, &range, budget);
    while (at.Next()) add(at, &sum);
    const absl::StatusOr<bool> done = at.Finish();
    if (!done.ok()) return done.status();
    return *done ? std::optional(sum) : std::nullopt;
  };
}

}  // namespace kv739::kv

#endif  // KV739_KV_SURVEY_KEY_CURSOR_H_
