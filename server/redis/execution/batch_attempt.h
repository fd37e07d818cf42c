// One attempt to run a batch at this server. It evaluates the jobs, reads the
// keys that they decide by, and commits at most once, on the versions of those.
// Jobs that may write reserve the keys that they read, so they seldom conflict.
//
// Threads: the listener's. Scripts are evaluated on the pool's.
#ifndef KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_
#define KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/redis/commands/services.h"
#include "server/redis/execution/deadlines.h"
#include "server/redis/execution/outcome.h"
#include "server/redis/execution/requests.h"
#include "server/redis/workspace/evaluation.h"

namespace kv739::redis {

// Its pending callbacks own it, so its state is destroyed with its outcome.
class BatchAttempt : public std::enable_shared_from_this<BatchAttempt> {
 public:
  // What the attempts of a server share.
  struct Shared {
    Services* services;
    ScriptPool* pool;
    const Deadlines* deadlines;
    OnOutcome done;
    uint64_t last_holder;  // of a reservation
  };

  BatchAttempt(Shared* shared, BatchPtr batch)
      : shared_(*shared),
        backend_(shared->services->backend),
        options_(shared->services->options),
        budget_(*shared->services->budget),
        batch_(std::move(batch)),
        terms_(batch_->terms()) {}

  // Goes on with the keys that it has, unless its time is up. Only kNeedsPlace
  // and failures can be reported within this call.
  void Run();

 private:
  void Evaluate();
  void EvaluateOnPool(ScriptRunner& runner);
  bool LoadForScript(const std::vector<std::string>& keys,
                     ScriptRunner& runner);
  void OnEvaluated();
  void Shorten(size_t count);
  bool NeedsPlace() const;
  void Fetch(std::vector<std::string> keys);
  void Read(std::vector<std::string> keys, bool may_wait,
            absl::AnyInvocable<void(FetchedKeys)> done);
  // Returns false, with `fetched` unchanged, unless it has all keys.
  bool Keep(FetchedKeys* fetched);
  void OnFetchFailed(FetchedKeys fetched);
  bool AddReceipts(kv::Transaction* commit);
  void Commit();
  void OnCommitted(TransactionOutcome outcome, bool has_receipts);
  void ReplyFromResults();
  size_t held_bytes() const { return batch_->part_bytes + fetched_bytes_; }

  void EndWithReplies(std::vector<std::string> replies);
  void EndWithConflict(std::string key);
  void EndWithFailure(kv::Result failure);
  void EndWithoutMemory(size_t bytes);
  void End(Outcome outcome);

  Shared& shared_;
  Backend* const backend_;
  const EngineOptions& options_;
  ReadBudget& budget_;
  BatchPtr batch_;
  const JobOwner::Terms terms_;

  std::shared_ptr<Reservation> reservation_;
  KeyStates fetched_;
  size_t fetched_bytes_ = 0;
  bool atomic_ = true;  // all of `fetched_` is of one instant

  // Of the last pass.
  std::optional<Workspace> workspace_;
  Pass pass_;
  Evaluation evaluation_;
  std::optional<FetchedKeys> interruption_;  // a script's read that has failed
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_
