// The state of the jobs that the executor runs together.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_BATCH_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_BATCH_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/frontend/redis/engine/evaluation.h"
#include "server/frontend/redis/engine/executor.h"
#include "server/frontend/redis/engine/requests.h"

namespace kv739::redis {

struct Executor::Batch {
  explicit Batch(std::vector<Job> all, size_t most = kMaxBatchJobs)
      : jobs(std::move(all)), count(std::min(jobs.size(), most)) {}

  absl::Span<const Job> current() const { return {jobs.data(), count}; }
  const std::shared_ptr<const Identity>& identity() const {
    return jobs.front().identity;
  }
  absl::Duration deadline() const {
    absl::Duration earliest = absl::InfiniteDuration();
    for (const Job& job : current())
      earliest = std::min(earliest, job.deadline);
    return earliest;
  }
  void Halve() {
    count = (count + 1) / 2;
    halved = true;
    known_keys.clear();
  }
  void ForgetReads() {
    workspace.reset();
    evaluation = {};
    fetched.clear();
    fetched_bytes = 0;
    atomic = true;
    guessed.clear();
    if (reservation) std::exchange(reservation, nullptr)->Release();
  }
  void ExtendDeadline(absl::Duration deadline) {
    for (Job& job : jobs) job.deadline = std::max(job.deadline, deadline);
  }
  bool MayWrite() const {
    return AnyCall(current(), [](const Call& call) { return call.may_write; });
  }
  bool MayPop() const {
    return AnyCall(current(), [](const Call& call) {
      return call.attempt != nullptr && call.may_write;
    });
  }
  static bool HaveOneOwner(const Job& a, const Job& b) {
    return a.owner == b.owner && a.remote == b.remote;
  }
  bool is_shared() const { return !HaveOneOwner(jobs[0], jobs[count - 1]); }
  // Of its next request. If one of several servers' batches waits for a lost
  // group, the others have time left to run alone.
  absl::Duration RequestDeadline(absl::Duration now) const {
    return is_remote() && is_shared() ? (now + deadline()) / 2 : deadline();
  }
  // All its jobs are from other servers, or none.
  bool is_remote() const { return jobs.front().remote != nullptr; }

  std::vector<Job> jobs;
  size_t count;  // the first jobs, which this attempt runs
  bool halved = false;
  bool may_defer = true;
  absl::string_view obstacle = "it could not be executed";  // for a timeout
  std::shared_ptr<Turn> turn;
  // At the leader, scripts on the same keys wait here and not in the lock
  // queue. So their time can be added to the deadlines, and a write waits for
  // only one.
  std::shared_ptr<Turn> script_turn;
  bool may_forward = true;
  bool was_forwarded = false;

  std::shared_ptr<Reservation> reservation;
  uint64_t since_unix_ms = 0;  // of its first one
  size_t conflicts = 0;
  // After a conflict: where it was, and the keys to fetch in the first read.
  std::string contended_key;
  std::vector<std::string> known_keys;

  KeyStates fetched;
  bool atomic = true;  // `fetched` is of one instant
  bool may_guess = true;
  std::vector<std::string> guessed;  // in `fetched`, but never read

  ReadBudget::Reservation memory;
  size_t fetched_bytes = 0;
  size_t part_bytes = 0;  // of the replies to earlier parts of the first job

  // Of the last pass.
  std::optional<Workspace> workspace;
  Pass pass;
  Evaluation evaluation;
  std::optional<FetchedKeys> interruption;  // a script's read that has failed
  size_t comparisons = 0;
  bool has_receipts = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_BATCH_H_
