// The one rule for the deadlines of jobs: only time without progress counts. A
// job's clock stops while its caller's scripts run, while pieces commit, and
// while a large transaction has one of its keys. It starts again from zero when
// its batch gets further: earlier jobs end, more keys arrive, or the leader
// hands it back. Work that conflicts keep discarding is no progress.
//
// Threads: the listener's; Earliest() on any.
#ifndef KV739_SERVER_REDIS_EXECUTION_DEADLINES_H_
#define KV739_SERVER_REDIS_EXECUTION_DEADLINES_H_

#include <algorithm>
#include <cstddef>
#include <vector>

#include "server/redis/execution/batch.h"
#include "server/redis/execution/scheduler.h"

namespace kv739::redis {

class Deadlines {
 public:
  Deadlines(const Backend* backend, absl::Duration timeout)
      : backend_(backend), timeout_(timeout) {}

  void Begin(std::vector<Job>* jobs, absl::Duration time) const {
    const absl::Duration deadline = backend_->MonotonicTime() + time;
    for (Job& job : *jobs) job.deadline = deadline;
  }
  void OnProgress(Batch* batch) const {
    if (Counts(*batch)) Begin(&batch->jobs, timeout_);
  }
  // The scripts of the batch have run for so long, while others waited for it.
  static void OnScriptTime(Batch* batch, absl::Duration time) {
    if (Counts(*batch)) Extend(batch, time);
  }
  // False if it has waited too long, as for a holder whose group is lost.
  static bool OnBusyHolder(Batch* batch, absl::Duration time) {
    if (batch->waited_for_holders >= absl::Minutes(1)) return false;
    batch->waited_for_holders += time;
    Extend(batch, time);
    return true;
  }
  static void Extend(Batch* batch, absl::Duration time) {
    const auto add = [time](std::vector<Job>& jobs) {
      for (Job& job : jobs) job.deadline += time;
    };
    add(batch->jobs);
    for (Turn* const turn : {batch->turn.get(), batch->script_turn.get()}) {
      if (turn != nullptr) std::ranges::for_each(turn->waiting, add);
    }
  }

  static absl::Duration Earliest(const Batch& batch) {
    const absl::Span<const Job> jobs = batch.current();
    return std::ranges::min_element(jobs, {}, &Job::deadline)->deadline;
  }
  bool HasPassed(const Batch& batch) const {
    return backend_->MonotonicTime() >= Earliest(batch);
  }
  // If one owner waits for a lost group, the others need time to run alone. A
  // commit may time out so early only if receipts tell its outcome.
  static bool KeepsHalf(const Batch& batch) {
    return batch.is_shared() && absl::c_all_of(batch.current(), HasReceipts);
  }
  absl::Duration OfRequest(const Batch& batch) const {
    return KeepsHalf(batch) ? (backend_->MonotonicTime() + Earliest(batch)) / 2
                            : Earliest(batch);
  }

 private:
  static bool Counts(const Batch& batch) { return batch.conflicts < 2; }

  const Backend* const backend_;
  const absl::Duration timeout_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_DEADLINES_H_
