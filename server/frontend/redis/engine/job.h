// What a session gives the executor: one command or one EXEC, with one reply.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_JOB_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_JOB_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "kv/base/types.h"
#include "kv/request/redis_key_names.h"
#include "server/frontend/redis/engine/backend.h"
#include "server/frontend/redis/engine/script.h"
#include "server/frontend/redis/protocol/arguments.h"
#include "server/frontend/redis/protocol/reply.h"

namespace kv739::redis {

class KeyContext;
struct Job;

inline constexpr absl::string_view kEarlierCommandFailed =
    "UNAVAILABLE not executed, because an earlier command of this connection "
    "failed";

struct Call {
  void (*handler)(KeyContext&) = nullptr;  // null: `reply` is its reply
  Arguments arguments;
  Database database = 0;
  bool may_write = false;
  std::shared_ptr<const Script> script;  // of EVAL and EVALSHA
  std::string reply;
  uint64_t seed = 0;  // of a script
  bool needs_values = true;
};

struct WatchedKey {
  std::string key;  // stored
  kv::Version version = 0;
  kv::Millis expiry = 0;
};

// Threads: the listener's.
class JobOwner {
 public:
  virtual ~JobOwner() = default;
  // In the order of the jobs. With `gave_up`, the cluster did not respond in
  // time, and all later jobs of this owner fail too.
  virtual void OnReply(const Job& job, std::string reply, bool gave_up) = 0;
  virtual void OnUnknownCommand(absl::string_view name) = 0;  // in a script
  // While true, the jobs that have not run are handed back, in their order.
  virtual bool IsFull() const = 0;
  virtual void TakeBack(Job job) = 0;
  // After one or more of the calls above. It may submit jobs.
  virtual void OnProgress() = 0;
};

struct Job {
  enum class Kind : uint8_t {
    kCommand,
    kExec,
    kPart,  // of a command with more keys than a transaction takes
    kLastPart,
  };
  Kind kind = Kind::kCommand;
  absl::InlinedVector<Call, 1> calls;
  std::vector<WatchedKey> watched;
  std::optional<std::string> reply;  // if set, it has nothing to run
  Protocol protocol = Protocol::kResp2;
  std::shared_ptr<const Identity> identity;

  // The executor sets these.
  std::shared_ptr<JobOwner> owner;
  absl::Duration deadline;  // Backend::MonotonicTime()
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_JOB_H_
