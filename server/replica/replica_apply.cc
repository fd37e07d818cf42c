// What is committed becomes state, or waits until it can.
#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"
#include "server/replica/task_table.h"

namespace kv739::server {
namespace {

// Beyond it the old values of a turn are handed to their connections, which
// bound them, before more entries are applied. It also bounds what a batch and
// a turn read, apart from their last entry.
constexpr size_t kMaxOldValueBytes = 4 << 20;
// A large entry of a task, such as a page of a slot move, counts as many
// entries against the limit of a turn.
constexpr size_t kPageBytesPerEntry = 512;
constexpr uint64_t kTicksPerFetchTick = 25;

}  // namespace

// What was committed stays where it is and is applied later, or comes with a
// snapshot.
absl::Status Replica::OnApplyFailed(const absl::Status& status, Turn& turn) {
  if (kv::ColdKeys cold = machine_->TakeColdKeys(); !cold.keys.empty()) {
    apply_fetches_ = true;
    TaskContext(this).Fetch(std::move(cold), [&] { apply_fetches_ = false; });
  } else if (absl::IsResourceExhausted(status)) {
    apply_stalled_ = true;
    stalled_by_ = std::string(status.message());
    ++turn.stats->apply_stalls;
  } else if (absl::IsDataLoss(status)) {
    KV739_PROBE(server_apply_meets_corruption);
    apply_damaged_ = true;
    snapshots_->OnDamage(status.message(), turn);
  } else {
    return status;
  }
  if (Stuck()) reads_.RejectUnready(snapshots_->fault(), turn);
  return absl::OkStatus();
}

absl::Status Replica::ApplyCommitted(size_t* allowed, Turn& turn) {
  apply_stalled_ = apply_behind_ = false;
  if (snapshots_->applying_stopped() || apply_damaged_) return absl::OkStatus();
  if (KV739_PLANTED(C5_followers_do_not_apply) && !core_->IsLeader()) {
    return absl::OkStatus();
  }
  size_t old_value_bytes = 0;
  size_t read_bytes = 0;
  while (!unapplied_.empty() && !apply_fetches_) {
    if (*allowed == 0) {
      turn.cut_short = apply_behind_ = true;
      break;
    }
    // A leader has held the space of its own entries. Reads need those of
    // earlier leaders too, so it waits for space only if another can take over.
    // An entry that names no key needs none.
    const bool may_wait =
        !core_->IsLeader() || (unapplied_.front().term < core_->term() &&
                               snapshots_->SuccessorHasRoom());
    const bool keyless =
        turn.disk_low && may_wait && !kv::NamesKeys(unapplied_.front());
    machine_->set_needs_room(may_wait && !keyless &&
                             !KV739_PLANTED(D7_follower_accepts_everything));
    const ApplyBatch batch =
        NextBatch(unapplied_, keyless ? 1 : std::min(*allowed, kMaxApplied));
    const auto end = unapplied_.begin() + static_cast<ptrdiff_t>(batch.count);
    std::vector<raft::Entry> entries(
        std::make_move_iterator(unapplied_.begin()),
        std::make_move_iterator(end));
    const bool asked = writes_.in_flight() > 0;
    std::vector<kv::ApplyResult> results;
    if (asked) results.reserve(entries.size());
    const raft::Index before = machine_->applied().index;
    const absl::StatusOr<size_t> read = machine_->ApplyWithin(
        options_.batch_read_bytes, entries,
        asked || batch.task != nullptr ? &results : nullptr);
    const auto applied =
        static_cast<ptrdiff_t>(machine_->applied().index - before);
    unapplied_.erase(unapplied_.begin(), unapplied_.begin() + applied);
    std::move(entries.begin() + applied, entries.end(), unapplied_.begin());
    if (!read.ok()) return OnApplyFailed(read.status(), turn);
    entries.resize(applied);
    uint64_t entry_bytes = 0;
    for (const raft::Entry& entry : entries) entry_bytes += entry.data->size();
    unapplied_bytes_ -= entry_bytes;
    read_bytes += *read;
    *allowed -= std::min(*allowed, batch.weight);
    turn.stats->entries_per_apply.Observe(entries.size());
    turn.now_nanos = context_.clock->MonotonicNanos();
    core_->Applied(entries.back().index);
    writes_.OnApplied(entry_bytes);
    if (batch.task != nullptr) {
      *allowed -=
          std::min(*allowed, entries.back().data->size() / kPageBytesPerEntry);
      task(batch.task).OnApplied(results.back());
    }
    for (size_t i = 0; i < results.size(); ++i) {
      old_value_bytes += results[i].old_value.size();
      writes_.AnswerApplied(entries[i], std::move(results[i]), turn);
    }
    if (std::max(old_value_bytes, read_bytes) > kMaxOldValueBytes &&
        turn.may_wait) {
      *allowed = 0;
    }
    if (asked) writes_.OnBatchAnswered(turn);
    TellDirectory();
  }
  return absl::OkStatus();
}

void Replica::TellDirectory() {
  context_.map_floor = machine_->map_floor();
  if (machine_->directory() == directory_) return;
  directory_ = machine_->directory();
  context_.maps->Offer(directory_);
}

void Replica::TickStall() {
  // The leader has waited about as long for its disk, so a fetch counts less.
  const bool counts_fetch = context_.ticks % kTicksPerFetchTick == 0;
  if (apply_behind_ || (apply_fetches_ && counts_fetch)) ++behind_ticks_;
  if (dropped_bytes_ > 0 && (core_->IsLeader() || FitsLog(dropped_bytes_))) {
    dropped_bytes_ = 0;
  }
  if (dropped_bytes_ > 0) {
    KV739_PROBE(server_follower_has_no_room_for_its_log);
    stalled_by_ =
        "not enough disk space for the WAL; free some, or delete keys";
  }
  stalled_ticks_ =
      apply_stalled_ || dropped_bytes_ > 0 ? stalled_ticks_ + 1 : 0;
  if (stalled_ticks_ == 0) {
    snapshots_->OnStalled("");
  } else if (stalled_ticks_ >= kStalledTicks) {
    snapshots_->OnStalled(absl::StrCat("this replica of group ", group_.value(),
                                       " cannot apply entries after index ",
                                       machine_->applied().index.value(), ": ",
                                       stalled_by_));
  }
}

}  // namespace kv739::server
