#include "kv/cluster/restore_state.h"

#include <algorithm>
#include <functional>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

bool IsSlotList(const std::vector<Slot>& slots) {
  return absl::c_adjacent_find(slots, std::greater_equal<>()) == slots.end() &&
         (slots.empty() || slots.back() < kSlotCount);
}

bool IsValidRestore(const Restore& restore) {
  return restore.prefix.size() <= kMaxKeyBytes && IsSlotList(restore.slots) &&
         restore.source.size() <= kMaxRestoreSourceBytes &&
         restore.next_slot <= kSlotCount;
}

absl::Status NotRunning(const RestoreState& state) {
  return absl::FailedPreconditionError(
      state.running
          ? absl::StrCat("another restore is in progress, from ",
                         state.running->source)
          : "the restore was finished or abandoned by another command");
}

void FinishRestore(RestoreState* state) {
  const Restore& restore = *state->running;
  if (restore.prefix.empty()) {
    std::erase_if(state->lost_slots, [&restore](Slot slot) {
      return restore.slots.empty() ||
             absl::c_binary_search(restore.slots, slot);
    });
  }
  state->awaited = false;
  state->running.reset();
}

}  // namespace

absl::Status CheckRestoreState(const RestoreState& state) {
  const std::optional<Restore>& running = state.running;
  if (IsSlotList(state.lost_slots) &&
      (!running || (running->id != 0 && running->id == state.begun &&
                    IsValidRestore(*running)))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError("malformed map: invalid restore");
}

absl::Status ApplyRestoreChange(const ChangeRestore& change,
                                RestoreState* state) {
  using Step = ChangeRestore::Step;
  const Restore& restore = change.restore;
  if (!IsValidRestore(restore)) {
    return absl::InvalidArgumentError("malformed description of a restore");
  }
  const bool runs = state->running && state->running->id == restore.id;
  switch (change.step) {
    case Step::kBegin:
      if (runs && state->running->arguments == restore.arguments) break;
      if (state->running || restore.id != state->begun + 1) {
        return NotRunning(*state);
      }
      state->begun = restore.id;
      state->running = restore;
      break;
    case Step::kProgress:
      if (!runs) return NotRunning(*state);
      if (restore.floor < state->running->floor) break;
      state->running->floor = restore.floor;
      state->running->next_slot = restore.next_slot;
      break;
    case Step::kFinish:
      if (runs) FinishRestore(state);
      break;
    case Step::kAbandon:
      if (runs) state->running.reset();
      if (restore.id == 0 && !state->running) state->awaited = false;
      break;
  }
  return absl::OkStatus();
}

}  // namespace kv739::kv
