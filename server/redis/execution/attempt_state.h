// The state that a BatchAttempt shares with its KeyLoader and its Committer.
#ifndef KV739_SERVER_REDIS_EXECUTION_ATTEMPT_STATE_H_
#define KV739_SERVER_REDIS_EXECUTION_ATTEMPT_STATE_H_

#include "server/redis/commands/services.h"
#include "server/redis/execution/deadlines.h"
#include "server/redis/execution/outcome.h"

namespace kv739::redis {

struct AttemptState {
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

  // The time since the last call.
  absl::Duration TakeTime() {
    const absl::Duration now = backend->MonotonicTime();
    return now - std::exchange(counted_at, now);
  }
  absl::Duration deadline() const { return deadlines.OfRequest(*batch); }

  Shared& shared;
  BatchPtr batch;
  Backend* const backend = shared.services->backend;
  const EngineOptions& options = shared.services->options;
  const Deadlines& deadlines = *shared.deadlines;
  JobOwner::Terms terms = batch->terms();  // of the jobs in the last pass
  absl::Duration counted_at = backend->MonotonicTime();
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_ATTEMPT_STATE_H_
