// One attempt to run a batch at this server. It evaluates the jobs, has the
// keys read that they decide by, and commits at most once, on the versions of
// those. Jobs that may write reserve their keys, so they seldom conflict.
//
// Threads: the listener's. An evaluation that must wait runs on a pool's.
#ifndef KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_
#define KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_

#include "server/redis/execution/committer.h"

namespace kv739::redis {

// Its pending callbacks own it, so its state is destroyed with its outcome.
class BatchAttempt : public std::enable_shared_from_this<BatchAttempt>,
                     private AttemptState {
 public:
  BatchAttempt(Shared* common, BatchPtr jobs)
      : AttemptState{*common, std::move(jobs)} {}

  // Goes on with the keys that it has, unless its time is up. Only kNeedsPlace
  // and failures can be reported within this call.
  void Run();

 private:
  void Evaluate();
  void EvaluateOnPool(ScriptRunner& runner);
  void OnEvaluated();
  void Shorten(size_t count);
  void Fetch(std::vector<std::string> keys);
  void OnFetchFailed();
  void Commit();
  void OnCommitted(TransactionOutcome outcome);
  void ReplyFromResults();
  void EndWithReplies(std::vector<std::string> replies);
  void EndWithConflict(std::string key);
  void EndWithFailure(kv::Result failure);
  void EndWithoutMemory(size_t bytes);
  void End(Outcome outcome);

  ReadBudget& budget_ = *shared.services->budget;
  KeyLoader keys_{this};
  size_t page_reads_ = 0;  // requests for pages, between evaluations

  // Of the last pass.
  bool on_pool_ = false;
  std::unique_ptr<Workspace> workspace_;
  Pass pass_;
  Evaluation evaluation_;
  Committer committer_{this, &keys_, &pass_};
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_BATCH_ATTEMPT_H_
