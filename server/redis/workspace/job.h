// What a session gives the executor: one command or one EXEC, with one reply.
#ifndef KV739_SERVER_REDIS_WORKSPACE_JOB_H_
#define KV739_SERVER_REDIS_WORKSPACE_JOB_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "kv/base/types.h"
#include "kv/request/redis_key_names.h"
#include "server/redis/protocol/arguments.h"
#include "server/redis/protocol/reply.h"
#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

class KeyContext;
class JobOwner;
struct Command;

// After this time, blocking pops put a held element back.
inline constexpr kv::Millis kHeldMs = 30'000;

// A popped element that the cluster holds until the client has received it.
struct HeldElement {
  std::string list;  // the stored key
  std::string order;
  static auto Fields(auto& self) { return std::tie(self.list, self.order); }
};

// What a handler sets of an Attempt.
struct AttemptOutcome {
  struct Key {
    std::string key;          // stored
    kv::Version version = 0;  // 0: any element would do
    static auto Fields(auto& self) { return std::tie(self.key, self.version); }
  };

  // Without these, the reply is final; otherwise it is the one for a timeout.
  std::vector<Key> awaited;
  uint64_t timeout_ms = 0;  // 0: none
  Arguments arguments;      // for the next attempt, if they differ
  std::optional<HeldElement> held;
  static auto Fields(auto& self) {
    return std::tie(self.awaited, self.timeout_ms, self.arguments, self.held);
  }
};

// One attempt of a blocking command. The session reads it after the reply.
struct Attempt : AttemptOutcome {
  bool is_first = true;
  std::vector<std::string> passed;  // keys for which earlier clients wait
  std::atomic<bool> cancelled = false;
};

struct Call {
  void (*handler)(KeyContext&) = nullptr;  // null: `reply` is its reply
  Arguments arguments;
  Database database = {};
  bool may_write = false;
  std::shared_ptr<const Script> script;  // of EVAL and EVALSHA
  std::string reply;
  uint64_t seed = 0;  // the same for each pass
  bool needs_values = true;
  bool adds = false;  // it may store more than it removes
  bool is_resumable = false;
  const Command* command = nullptr;  // its row, if it has one
  // These are set only outside MULTI and scripts.
  std::shared_ptr<Attempt> attempt;
  bool is_lone = false;
  // Of a PUBLISH: the subscribers on the server that has received it.
  std::optional<uint64_t> receivers;
  server::NamespaceAccount* account = nullptr;  // that pays for its reply
};

struct WatchedKey {
  std::string key;  // stored
  kv::Version version = 0;
  kv::Millis expiry = 0;
  static auto Fields(auto& self) {
    return std::tie(self.key, self.version, self.expiry);
  }
};

struct Job {
  enum class Kind : uint8_t { kCommand, kExec };
  Kind kind = Kind::kCommand;
  absl::InlinedVector<Call, 1> calls;
  // An EXEC runs only if these are unchanged. A command runs in any case, and
  // unless it is aborted, its reply follows one of the two prefixes.
  std::vector<WatchedKey> watched;
  static constexpr absl::string_view kSawUnchanged = "*2\r\n:0\r\n";
  static constexpr absl::string_view kSawChanged = "*2\r\n:1\r\n";
  std::optional<std::string> reply;  // if set, it has nothing to run
  Protocol protocol = Protocol::kResp2;
  std::shared_ptr<const Identity> identity;

  // If the job is the first of a batch, that depends on this key before any
  // other, so its group is the home of the commit.
  std::string first_key;

  // The executor sets these.
  std::shared_ptr<JobOwner> owner;
  absl::Duration deadline;  // see Deadlines
};

// Of the calls that have yet to run.
template <typename Predicate>
bool AnyCall(absl::Span<const Job> jobs, Predicate holds) {
  return absl::c_any_of(jobs, [&holds](const Job& job) {
    return !job.reply && absl::c_any_of(job.calls, holds);
  });
}

inline bool HasScript(absl::Span<const Job> jobs) {
  return AnyCall(jobs, [](const Call& call) { return call.script != nullptr; });
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_JOB_H_
