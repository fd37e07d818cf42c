#include "kv/cluster/restore_state.h"

#include <algorithm>
#include <functional>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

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

absl::Status Overtaken() {
  return absl::FailedPreconditionError(
      "another command has changed the standby meanwhile; see `kv739 status`");
}

absl::Status BeginStep(const ChangeStandby& change, RestoreState* state) {
  Standby& standby = state->standby;
  const bool repeats = state->begun == change.restore.id;
  if (standby.demoted) standby = {.term = standby.term};
  if ((standby.promoted && !(change.promotes && standby.follows())) ||
      (!change.all && standby.reached.empty())) {
    return Overtaken();
  }
  if (standby.follows() && !repeats) state->running.reset();
  if (!repeats || KV739_PLANTED(B8_steps_share_an_id)) {
    standby.target = change.target;
    if (change.all) standby.ClearReached();
  }
  state->awaited = false;
  return ApplyRestoreChange({ChangeRestore::Step::kBegin, change.restore},
                            state);
}

// Namespaces outside the backup's prefix stay.
absl::Status ReplaceNamespaces(const ChangeStandby& change, Namespaces* all) {
  const Namespaces before = *all;
  std::erase_if(*all, [&change](const Namespace& one) {
    return one.prefix.starts_with(change.restore.prefix);
  });
  for (const NamespaceSettings& settings : change.namespaces) {
    const Namespace* const old = FindByPrefix(before, settings.prefix);
    const bool same = old != nullptr && settings.operator==(*old);
    all->push_back(same ? *old : Namespace{settings});
  }
  std::ranges::sort(*all, {}, &Namespace::prefix);
  return CheckNamespaces(*all);
}

}  // namespace

ChangeStandby ChangeStandby::WithPrimary(uint64_t generation) const {
  ChangeStandby change = *this;
  change.delay = absl::StrCat(generation);
  return change;
}

uint64_t ChangeStandby::primary() const {
  uint64_t generation = 0;
  return absl::SimpleAtoi(delay, &generation) ? generation : 0;
}

absl::Status ApplyStandbyChange(const ChangeStandby& change,
                                RestoreState* state, Namespaces* namespaces) {
  using Step = ChangeStandby::Step;
  Standby& standby = state->standby;
  if (change.step >= Step::kDemote) {
    if (state->running || state->awaited) {
      return absl::FailedPreconditionError(
          "the cluster is a standby or is being restored; use the primary");
    }
    const bool demotes = change.step == Step::kDemote;
    if (change.term != standby.term) {
      return standby.demoted == demotes ? absl::OkStatus() : Overtaken();
    }
    standby.demoted = demotes;
    ++standby.term;
    return absl::OkStatus();
  }
  if (change.term != standby.term) return Overtaken();
  if (change.step == Step::kBegin) return BeginStep(change, state);
  if (!standby.follows())
    return change.step == Step::kOpen ? absl::OkStatus() : Overtaken();
  if (change.step == Step::kPromote) {
    standby.promoted = true;
    return absl::OkStatus();
  }
  if (change.restore.id != state->begun) return Overtaken();
  switch (change.step) {
    case Step::kProgress:
      return ApplyRestoreChange(
          {ChangeRestore::Step::kProgress, change.restore}, state);
    case Step::kReach:
      if (state->running->next_slot != kSlotCount) return Overtaken();
      standby.reached = standby.target;
      standby.number = state->running->point;
      standby.unix_ms = change.unix_ms;
      if (change.all) standby.verified_unix_ms = change.unix_ms;
      standby.delay = change.delay;
      return ReplaceNamespaces(change, namespaces);
    case Step::kReport:
      if (change.unix_ms != 0) standby.verified_unix_ms = change.unix_ms;
      if (standby.delay == kKeysMismatch) return absl::OkStatus();
      standby.delay = change.delay;
      if (change.delay != kKeysMismatch) return absl::OkStatus();
      standby.ClearReached();
      state->running->next_slot = 0;
      return absl::OkStatus();
    default:
      if (change.step != Step::kOpen || !standby.promoted) return Overtaken();
      if (!standby.complete() && !change.all &&
          !KV739_PLANTED(B9_unfinished_step_is_opened)) {
        return absl::FailedPreconditionError(
            "the standby is between two restore points; repeat this command "
            "when the backup can be read, or pass --incomplete");
      }
      standby.target.clear();
      FinishRestore(state);
      return absl::OkStatus();
  }
}

absl::Status CheckRestoreState(const RestoreState& state) {
  const std::optional<Restore>& running = state.running;
  if (IsSlotList(state.lost_slots) && (running || !state.standby.follows()) &&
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
