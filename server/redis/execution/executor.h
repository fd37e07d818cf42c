// Runs the jobs of an owner as one transaction, or as few as possible
// (docs/internals/redis.md). It makes attempts, here or through the router, and
// after each one takes the step that NextStep() names.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_EXECUTOR_H_
#define KV739_SERVER_REDIS_EXECUTION_EXECUTOR_H_

#include <memory>
#include <optional>
#include <vector>

#include "server/redis/commands/services.h"
#include "server/redis/execution/batch_attempt.h"
#include "server/redis/execution/router.h"
#include "server/redis/execution/scheduler.h"

namespace kv739::redis {

class Executor {
 public:
  // It uses the backend, the options and the budget of `services`.
  Executor(Services* services, ScriptPool* pool, ScriptPool* readers);

  // The jobs have the same identity. The owner is called later, and submits
  // nothing until all of them are answered or handed back. Without `time`, they
  // have the timeout of the options.
  void Submit(const std::shared_ptr<JobOwner>& owner, std::vector<Job> jobs,
              std::optional<absl::Duration> time = std::nullopt);

 private:
  using Owners = std::vector<std::shared_ptr<JobOwner>>;

  std::vector<std::string> DeclaredKeys(Batch* batch) const;
  void Start(BatchPtr batch);
  void TakeStep(BatchPtr batch, Outcome outcome);
  void Place(BatchPtr batch, std::vector<std::string> keys);
  void Reply(BatchPtr batch, Outcome outcome);
  void Fail(BatchPtr batch, const kv::Result& failure);
  void SplitByOwner(BatchPtr batch);
  // Ends the batch, and starts the jobs that are left in it.
  void Continue(BatchPtr batch, Owners answered);

  Services& services_;
  ReadBudget& budget_;
  const Deadlines deadlines_;
  Router router_;
  Scheduler scheduler_;
  AttemptState::Shared attempts_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_EXECUTOR_H_
