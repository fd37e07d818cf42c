// One pass of a batch of jobs over a workspace. It only computes, and blocks
// only while a script runs.
#ifndef KV739_SERVER_REDIS_WORKSPACE_EVALUATION_H_
#define KV739_SERVER_REDIS_WORKSPACE_EVALUATION_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "server/redis/workspace/job.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

// A batch is full when it reaches one of these limits. They are well below the
// limits of a transaction, so that the last job seldom exceeds those.
inline constexpr size_t kBatchKeys = kv::kMaxTransactionSteps / 4;
inline constexpr size_t kBatchWrittenBytes = kv::kMaxTransactionBytes / 4;

struct Evaluation {
  std::vector<std::string> replies;  // of the first jobs
  size_t reply_bytes = 0;
  // If set, the next job cannot complete here, and its writes have made the
  // workspace useless.
  std::optional<std::string> abort;
  bool overflowed = false;  // with `abort`: the reason is the size of its reply
  bool may_run_alone = false;  // with `abort`: only the first job gets it
  bool killed = false;         // with `abort`
  bool deposed = false;        // with `abort`: the next leader must run it
  std::optional<Limit> limit;  // with `abort`
  std::optional<kv::Transaction> transaction;  // if a pool has made it
};

// Stops when the batch is large enough for one transaction.
Evaluation Evaluate(absl::Span<const Job> jobs, Pass* pass);
// Computes the replies of all jobs, from the results of their transaction.
// None if they have more than `max_bytes` together.
std::optional<std::vector<std::string>> Replay(absl::Span<const Job> jobs,
                                               size_t max_bytes, Pass* pass);

// What the log calls a job, which has finished this many of its scripts.
std::string NameOf(const Job& job, size_t scripts = 0);
// The error for a job that exceeds the limits of a transaction.
std::string TooLargeForTransaction(const EngineOptions& options);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_EVALUATION_H_
