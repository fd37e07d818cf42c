// The jobs that the executor runs together, and what it remembers of them from
// one attempt to the next.
#ifndef KV739_SERVER_REDIS_EXECUTION_BATCH_H_
#define KV739_SERVER_REDIS_EXECUTION_BATCH_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/redis/workspace/job_owner.h"
#include "server/redis/workspace/read_budget.h"

namespace kv739::redis {

struct Turn;

// Of one submission, and of the jobs that a queue merges.
inline constexpr size_t kMaxBatchJobs = 1024;

// Calls visit(first, count) for the jobs of each owner, which are adjacent.
template <typename Visit>
void ForEachOwner(absl::Span<const Job> jobs, Visit visit) {
  for (size_t first = 0, end = 0; first < jobs.size(); first = end) {
    while (end < jobs.size() && jobs[end].owner == jobs[first].owner) ++end;
    visit(first, end - first);
  }
}

inline bool HasReceipts(const Job& job) {
  return job.owner->terms().has_receipts;
}

struct Batch {
  explicit Batch(std::vector<Job> all, size_t most = kMaxBatchJobs)
      : jobs(std::move(all)), count(std::min(jobs.size(), most)) {}

  absl::Span<const Job> current() const { return {jobs.data(), count}; }
  // All jobs of a batch have the same credentials.
  const std::shared_ptr<const Identity>& identity() const {
    return jobs.front().identity;
  }
  // Those of another server's jobs, if it has any, which are the stricter.
  JobOwner::Terms terms() const {
    const auto remote =
        std::find_if(current().begin(), current().end(), HasReceipts);
    return remote != current().end() ? remote->owner->terms()
                                     : JobOwner::Terms{.led_here = led_here};
  }
  bool is_shared() const { return jobs[0].owner != jobs[count - 1].owner; }
  bool MayWrite() const {
    return AnyCall(current(), [](const Call& call) { return call.may_write; });
  }
  bool NeedsPlace() const { return place != Place::kHere && MayWrite(); }
  void Halve() {
    count = (count + 1) / 2;
    halved = true;
    first_read.clear();
  }
  // Calls visit(owner, answers) for the owners of the first jobs.
  template <typename Visit>
  void ForEachAnswers(absl::Span<std::string> replies, Pass* pass,
                      Visit visit) {
    ForEachOwner({jobs.data(), replies.size()}, [&](size_t first, size_t size) {
      visit(jobs[first].owner,
            JobOwner::Answers{{&jobs[first], size},
                              replies.subspan(first, size),
                              pass,
                              first + size == replies.size()});
    });
  }

  std::vector<Job> jobs;
  size_t count;  // the number of jobs in the next attempt
  bool halved = false;
  bool may_defer = true;
  bool is_long = false;                 // too long for the listener's thread
  bool has_large_values = false;        // too large for one log entry to load
  bool cuts = false;                    // its one job has hit a limit
  std::vector<std::string> first_read;  // keys that it is known to need
  absl::string_view obstacle = "it could not be executed";  // for a timeout

  // Where it runs.
  enum class Place : uint8_t { kUndecided, kForwarded, kDeclined, kHere };
  Place place = Place::kUndecided;
  std::optional<raft::GroupId> led_here;  // so it was not forwarded
  absl::Duration forwarded_at = absl::InfiniteDuration();  // the first time
  bool has_connections = false;  // of this server, and is in a lane
  std::shared_ptr<Turn> turn;
  std::shared_ptr<Turn> script_turn;

  size_t conflicts = 0;
  absl::Duration waited_for_holders;  // that were busy
  std::string contended_key;          // of the last conflict
  uint64_t since_unix_ms = 0;         // of its first reservation

  ReadBudget::Reservation memory;
};
using BatchPtr = std::unique_ptr<Batch>;

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_BATCH_H_
