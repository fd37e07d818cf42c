// One attempt to run a batch at this server. It evaluates the jobs, reads the
// keys that they decide by, and commits at most once, on the versions of those.
// Jobs that may write reserve the keys that they read, so they seldom conflict.
//
// Threads: the listener's. An evaluation that must wait runs on a pool's.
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
    // For batches without scripts that wait for pages. Null: they are evaluated
    // again after each read.
    ScriptPool* readers;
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
        terms_(batch_->terms()),
        may_be_large_(batch_->MayWrite() || HasScript(batch_->current())),
        counted_at_(backend_->MonotonicTime()) {}

  // Goes on with the keys that it has, unless its time is up. Only kNeedsPlace
  // and failures can be reported within this call.
  void Run();

 private:
  void Evaluate();
  void EvaluateOnPool(ScriptRunner& runner);
  const KeyState* ReadPage(const std::string& key);
  bool ReadUndeclaredKey(const std::string& key);
  bool Load(std::vector<std::string> keys, ScriptRunner& runner);
  void ConfirmAbort();
  void OnEvaluated();
  void Shorten(size_t count);
  bool NeedsPlace() const;
  void Fetch(std::vector<std::string> keys);
  void BeginReservation();
  void Read(std::vector<std::string> keys, bool may_wait,
            absl::AnyInvocable<void(FetchedKeys)> done);
  // Returns false, with `fetched` unchanged, unless it has all keys.
  bool Keep(FetchedKeys* fetched);
  void OnFetchFailed(FetchedKeys fetched);
  bool AddReceipts(kv::Transaction* commit);
  void Commit();
  void Split(kv::Transaction commit);
  void CommitPieces(std::vector<kv::Transaction> pieces, size_t next);
  void SendCommit(kv::Transaction commit, TransactionOptions options);
  void OnCommitted(TransactionOutcome outcome, bool has_receipts);
  void ReplyFromResults();
  // The time since the last call.
  absl::Duration TakeTime();
  size_t max_fetched_bytes() const;
  bool ExceedsBudget() const;
  bool MayHold(size_t fetched_bytes);
  size_t held_bytes() const { return batch_->part_bytes + fetched_bytes_; }

  void ReportLimit(Limit limit, const Job& job, absl::string_view error) const;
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
  JobOwner::Terms terms_;  // of the jobs in the last pass
  const bool may_be_large_;
  absl::Duration counted_at_;

  std::shared_ptr<Reservation> reservation_;
  KeyStates fetched_;
  size_t fetched_bytes_ = 0;
  bool atomic_ = true;       // all of `fetched_` is of one instant
  size_t page_reads_ = 0;    // requests for pages, between evaluations
  bool needs_pool_ = false;  // for the disk, or for a long computation
  std::vector<kv::Comparison> unconfirmed_;  // of keys that were read directly

  // Of the last pass.
  bool on_pool_ = false;
  std::optional<Workspace> workspace_;
  Pass pass_;
  Evaluation evaluation_;
  std::optional<FetchedKeys> interruption_;  // a read of Load() that failed
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_
