// How an attempt to run a batch can end, and the table that says what follows.
#ifndef KV739_SERVER_REDIS_EXECUTION_OUTCOME_H_
#define KV739_SERVER_REDIS_EXECUTION_OUTCOME_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "raft/planted.h"
#include "server/redis/execution/batch.h"

namespace kv739::redis {

// Only with kDone and kUnknown can the jobs have taken effect.
struct Outcome {
  enum class Kind : uint8_t {
    kDone,             // `replies` to the first jobs, and their `pass`
    kNeedsPlace,       // it must read `keys` in order to write
    kDeclined,         // its leader cannot run it
    kConflict,         // one of `keys` has changed, or another batch has it
    kReceiptRejected,  // the same, or an owner has given up its jobs
    kDeferredStepRejected,  // by the stored value, or by a size
    kHolderIsBusy,          // a large transaction has a key
    kNeedsPool,             // it must reserve `keys` again, and use a pool
    kNoMemory,              // it needs `bytes`
    // These have a `failure`.
    kRejected,         // the request is too large or not allowed
    kRepliesTooLarge,  // the first job's, for its owner
    kUnavailable,      // one of the owners needs a group that does not respond
    kTimedOut,
    kUnknown,
  };

  // For a request that has failed. It may have had only a part of the time.
  static Outcome Of(kv::Result failure, bool had_all_time = true) {
    const Kind kind = !IsOutage(failure)                   ? Kind::kRejected
                      : failure.code == kv::Code::kUnknown ? Kind::kUnknown
                      : had_all_time                       ? Kind::kTimedOut
                                                           : Kind::kUnavailable;
    return {kind, std::move(failure)};
  }

  Kind kind = Kind::kDone;
  kv::Result failure;
  std::vector<std::string> replies;
  Pass pass;
  std::vector<std::string> keys;
  size_t bytes = 0;
};
using OnOutcome = absl::AnyInvocable<void(BatchPtr, Outcome)>;

enum class Step : uint8_t {
  kReply,           // and continue with the remaining jobs
  kReplyWithError,  // likewise
  kPlace,           // forward it, queue it, or run it here
  kReserveKeys,     // and retry, as after all of the next four
  kHalve,
  kReadAllKeys,
  kWaitForMemory,
  kSplitByOwner,
  kSettle,  // the owners take their jobs back, and submit them again
  kFail,    // the owners whose time is up, or whose outcome is unknown
};

struct Situation {
  bool has_one_job = false;
  bool is_shared = false;  // by several owners
};

inline Step NextStep(Outcome::Kind outcome, const Situation& batch) {
  using enum Outcome::Kind;
  switch (outcome) {
    case kDone:
      return Step::kReply;
    case kNeedsPlace:
    case kDeclined:
      return Step::kPlace;
    case kConflict:
    case kHolderIsBusy:
    case kNeedsPool:
      return Step::kReserveKeys;
    case kReceiptRejected:
      return Step::kSettle;
    case kDeferredStepRejected:
      return Step::kReadAllKeys;
    case kNoMemory:
      return batch.is_shared ? Step::kSplitByOwner : Step::kWaitForMemory;
    case kRejected:
      return batch.has_one_job ? Step::kReplyWithError : Step::kHalve;
    case kUnavailable:
      return batch.is_shared ? Step::kSplitByOwner : Step::kFail;
    case kUnknown:
      if (KV739_PLANTED(Y2_unknown_commit_is_repeated)) {
        return Step::kReserveKeys;
      }
      break;
    case kRepliesTooLarge:
    case kTimedOut:
      break;
  }
  return Step::kFail;
}

// What follows one pass over the jobs, within an attempt. From kEvaluateOnPool
// on, the attempt continues with the jobs that the pass has reached.
enum class AfterPass : uint8_t {
  kMoveToPool,
  kConfirmAbort,  // keys of different moments may have caused it
  kShorten,
  kWaitForMemory,
  kDropJob,
  kEvaluateOnPool,
  kFetch,
  kCommit,
};

struct PassFacts {
  bool blocks_listener = false;  // it has computed for too long
  bool aborted = false;          // a job has ended the pass with an error
  bool saw_unconfirmed_keys = false;
  bool overflowed = false;  // that error is the size of its reply
  bool is_forwarded = false;
  bool had_less_memory = false;  // than a command may use
  bool lacks_keys = false;
  bool hit_limit = false;  // that more keys would not lift
  bool needs_pool = false;
};

inline AfterPass NextAfterPass(const PassFacts& pass) {
  using enum AfterPass;
  if (pass.blocks_listener) return kMoveToPool;
  if (pass.aborted && pass.saw_unconfirmed_keys &&
      !KV739_PLANTED(Y7_abort_is_not_confirmed)) {
    return kConfirmAbort;
  }
  if (pass.overflowed && pass.is_forwarded) return kShorten;
  if (pass.overflowed && pass.had_less_memory) return kWaitForMemory;
  // Another error counts only if the job has seen its real keys.
  if (pass.aborted && (pass.hit_limit || !pass.lacks_keys)) return kDropJob;
  return pass.needs_pool ? kEvaluateOnPool : pass.lacks_keys ? kFetch : kCommit;
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_OUTCOME_H_
