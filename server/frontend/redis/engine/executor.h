// Runs the jobs of a connection as one transaction, or as few as possible: it
// evaluates them, fetches the keys that they decide by, and commits on the
// versions of those. Jobs that may write reserve the keys that they fetch, so
// they seldom have to start again.
//
// Such a batch goes to the server that leads the group of its first key, if it
// can, and that server's executor runs it. Jobs with the same credentials wait
// for the batch that is in flight to their group, and there for the one that is
// running. All that have waited then share one read and one commit. If batches
// run where they were received, they wait only for one that has their keys.
//
// Keys that are expected not to exist are not fetched. If one does exist, the
// commit reads them instead of writing.
//
// Threads: the listener's. Scripts are evaluated on the pool's.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_EXECUTOR_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_EXECUTOR_H_

#include <bitset>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/frontend/redis/engine/backend.h"
#include "server/frontend/redis/engine/job.h"
#include "server/frontend/redis/engine/read_budget.h"
#include "server/frontend/redis/engine/script.h"

namespace kv739::redis {

struct FetchedKeys;
struct Services;
struct TransactionOutcome;

// Of one Submit(), and of the jobs that a queue merges.
inline constexpr size_t kMaxBatchJobs = 1024;

class Executor {
 public:
  Executor(Backend* backend, ScriptPool* pool, const EngineOptions& options,
           Services* services);
  ~Executor();

  // The jobs have the same identity. The owner is called later, and submits
  // nothing until all of them are answered or handed back.
  void Submit(const std::shared_ptr<JobOwner>& owner, std::vector<Job> jobs);
  // Jobs with the same Job::remote, which gets the outcome of the first commit.
  void SubmitRemote(std::vector<Job> jobs);
  ReadBudget& budget() { return budget_; }

 private:
  struct Batch;
  using BatchPtr = std::unique_ptr<Batch>;
  using QueueKey = std::pair<std::string, std::string>;  // scope, key
  // Of one batch.
  struct Turn : std::enable_shared_from_this<Turn> {
    std::vector<QueueKey> keys;
    std::deque<std::vector<Job>> waiting;
    size_t expected = 0;  // after its batch: it ends once this many wait
  };

  void Start(BatchPtr batch);
  void Evaluate(BatchPtr batch);
  void OnEvaluated(BatchPtr batch);
  void Abort(BatchPtr batch);
  void RunScripts(Batch& batch, ScriptRunner& runner);
  static void AddScriptTime(Batch& batch, absl::Duration time);
  bool ReadHere(Batch& batch, const std::vector<std::string>& keys,
                ScriptRunner& runner);
  void Fetch(BatchPtr batch);
  // False: its jobs wait for another batch.
  bool TakeTurn(Batch& batch, std::shared_ptr<Turn>* held,
                absl::string_view scope, const std::vector<std::string>& keys);
  // The same for all batches of a group, but for a limited time.
  bool TakeLane(Batch& batch, absl::string_view lane);
  void Read(Batch& batch, std::vector<std::string> keys, bool may_wait,
            absl::AnyInvocable<void(FetchedKeys)> done);
  // False, with `fetched` unchanged, unless it has all keys.
  bool Keep(Batch& batch, FetchedKeys& fetched);
  void OnConflict(BatchPtr batch, const std::string& key);
  bool MayGuess(const Batch& batch);
  void OnWrongGuess(BatchPtr batch, std::vector<kv::StepResult> reads);
  void OnFetched(BatchPtr batch, FetchedKeys fetched);
  void WaitForMemory(BatchPtr batch, size_t bytes);
  void Commit(BatchPtr batch);
  void OnCommitted(BatchPtr batch, TransactionOutcome outcome);
  void ReplyFromResults(BatchPtr batch);
  void OnFailure(BatchPtr batch, const kv::Result& failure);
  void GiveUp(BatchPtr batch, const kv::Result& failure);
  void Finish(BatchPtr batch, std::vector<std::string> replies);
  void Continue(BatchPtr batch, std::vector<std::shared_ptr<JobOwner>> owners);
  void EndTurn(Turn& turn);

  // In executor_forwarding.cc.
  bool MayForward(const Batch& batch) const;  // any thread
  // None unless the batch is from another server, or is to be forwarded. Then
  // this sets Job::first_key.
  std::optional<std::string> LaneOf(Batch& batch,
                                    const std::vector<std::string>& keys);
  void Forward(BatchPtr batch);
  void OnForwarded(BatchPtr batch, const kv::Result& result);
  void RunHere(BatchPtr batch, bool for_a_while);
  void SplitByOwner(BatchPtr batch);

  // In executor_remote.cc.
  // False if the replies are too large.
  static bool AddReceipts(const Batch& batch, kv::Transaction* transaction);
  void OnRepliesTooLarge(BatchPtr batch, size_t fitting_jobs);
  void SettleRemote(BatchPtr batch);
  void GiveUpRemote(BatchPtr batch, const kv::Result& failure);
  void FinishRemote(BatchPtr batch, const std::vector<std::string>& replies);
  void ContinueRemote(BatchPtr batch);

  Backend* const backend_;
  ScriptPool* const pool_;
  Services* const services_;
  const EngineOptions options_;
  ReadBudget budget_;
  absl::flat_hash_map<QueueKey, Turn*> turns_;
  // Until then the batches of a group run here.
  absl::flat_hash_map<raft::GroupId, absl::Duration> declined_until_;
  uint64_t last_holder_;
  // By a hash of the key: the last one that was expected to be missing existed.
  // So those who wait for a lock poll with reads, and not with log entries.
  using KeyBits = std::bitset<1024>;
  KeyBits::reference Existed(absl::string_view key);
  KeyBits existed_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_EXECUTOR_H_
