// An owner submits jobs and waits for their replies. It is a connection of this
// server, or another server.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_WORKSPACE_JOB_OWNER_H_
#define KV739_SERVER_REDIS_WORKSPACE_JOB_OWNER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "server/redis/workspace/job.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

inline constexpr absl::string_view kEarlierCommandFailed =
    "UNAVAILABLE not executed, because an earlier command of this connection "
    "failed";

class JobOwner {
 public:
  // How the owner's jobs must be run.
  struct Terms {
    size_t max_reply_bytes = SIZE_MAX;  // of all jobs of a commit
    // The commit stores the replies, so they must be known before it. In
    // return, the owner can learn the outcome of a commit that timed out.
    bool has_receipts = false;
    std::optional<raft::GroupId> led_here;  // this server leads that group
    absl::Duration age;  // since the jobs were first sent to a leader
  };
  // The replies to the owner's first jobs.
  struct Answers {
    absl::Span<Job> jobs;
    absl::Span<std::string> replies;
    Pass* pass = nullptr;
    bool ends_pass = false;  // so the counts are this owner's
  };

  virtual ~JobOwner() = default;

  virtual Terms terms() const { return {}; }
  virtual void AddReceipt(const Answers& /*answers*/,
                          kv::Transaction* /*commit*/) const {}
  // The commit with its receipt has not succeeded.
  virtual void OnReceiptRejected() {}
  virtual void OnAnswers(const Answers& answers) = 0;
  // Ends all of the owner's jobs. `failure` concerns the first `tried` ones.
  virtual void OnFailure(absl::Span<const Job> jobs, size_t tried,
                         const kv::Result& failure) = 0;
  // While true, the jobs that have not run are handed back, in their order.
  virtual bool IsFull() const = 0;
  virtual void TakeBack(Job job) = 0;
  // After one or more of the calls above. It may submit jobs.
  virtual void OnProgress() {}
};

// An owner in this process, which takes one reply at a time.
class LocalOwner : public JobOwner {
 public:
  // In the order of the jobs. With `gave_up`, the cluster did not respond in
  // time, and all later jobs of this owner fail too.
  virtual void OnReply(const Job& job, std::string reply, bool gave_up) = 0;
  // Precedes the reply to a job whose request has failed with Code::kUnknown.
  virtual void OnUnknown(const kv::Result& /*failure*/) {}

  void OnAnswers(const Answers& answers) final;
  void OnFailure(absl::Span<const Job> jobs, size_t tried,
                 const kv::Result& failure) final;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_JOB_OWNER_H_
