// Lua scripts, as the engine sees them. server/frontend/redis/script/ runs
// them.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_H_

#include <cstdint>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "server/base/notification.h"
#include "server/frontend/redis/protocol/arguments.h"
#include "server/frontend/redis/protocol/reply.h"

namespace kv739::redis {

struct Script {
  std::string sha;  // 40 hexadecimal digits in lower case
  std::string body;
};

// Runs one script at a time, and blocks meanwhile.
class ScriptRunner {
 public:
  // Executes redis.call(), and returns the encoded reply in that protocol.
  using CallCommand =
      absl::FunctionRef<std::string(const Arguments&, Protocol)>;

  virtual ~ScriptRunner() = default;

  // Returns the encoded reply, which may be the script's own error; its writes
  // stand. A failure means that it was stopped or could not run, and that its
  // writes must be discarded. The message starts with the error code. `seed` is
  // for math.random(): a rerun must ask for the same keys.
  virtual absl::StatusOr<std::string> Run(
      const Script& script, absl::Span<const std::string> keys,
      absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
      CallCommand call) = 0;
  // Waits for the listener's thread, which does not count as the script's time.
  // False if the pool stops first.
  virtual bool Await(const server::Notification& done) = 0;
  // The message of a failure starts with the error code.
  virtual absl::Status Compile(const Script& script) = 0;
};

// A fixed number of threads, each with its own runner.
class ScriptPool {
 public:
  virtual ~ScriptPool() = default;
  // Tasks start in this order. Those that wait when the pool stops are dropped.
  virtual void Post(absl::AnyInvocable<void(ScriptRunner&)> task) = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_H_
