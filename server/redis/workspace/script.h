// Lua scripts, as handlers and the executor see them. server/redis/script/ runs
// them.
#ifndef KV739_SERVER_REDIS_WORKSPACE_SCRIPT_H_
#define KV739_SERVER_REDIS_WORKSPACE_SCRIPT_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "kv/request/redis_key_names.h"
#include "server/base/notification.h"
#include "server/redis/protocol/arguments.h"
#include "server/redis/protocol/reply.h"

namespace kv739::redis {

struct Identity;

struct Script {
  std::string sha;  // 40 hexadecimal digits in lower case
  std::string body;
};

// Between a server and its Lua process; script_messages.h has the payloads.
enum class ScriptMessageKind : uint8_t {
  // From the server.
  kCompile,   // the source
  kEvaluate,  // a ScriptRequest, keys, and jobs
  kAnswer,
  // From the process.
  kReady,       // empty, or why it cannot be confined
  kLog,         // the text of redis.log()
  kDone,        // a ScriptResult; for kCompile nothing, or the error
  kJobReply,    // RESP; the next job begins
  kNextScript,  // of the same EXEC
  // These wait for a kAnswer.
  kKeys,        // stored keys; the answer is empty if they are not available
  kSource,      // a SHA-1
  kPermission,  // a PermissionQuestion; the answer is the error
  kListKeys,    // a ListQuestion; RESP
  kReceivers,   // "s" if it is sharded or else "c", and a channel; their number
  kLast = kReceivers,
};
inline bool NeedsAnswer(ScriptMessageKind kind) {
  return kind >= ScriptMessageKind::kKeys;
}

// In the Lua process.
class ScriptInterpreter {
 public:
  // Executes redis.call(), and returns the encoded reply in that protocol.
  using CallCommand = absl::FunctionRef<std::string(Arguments, Protocol)>;

  virtual ~ScriptInterpreter() = default;

  // It can run this script without its body.
  virtual bool Has(const std::string& sha) const = 0;
  // Returns the encoded reply, which may be the script's own error; its writes
  // stand. A failure means that it could not run, or that its writes must be
  // discarded. The message starts with the error code. `seed` is for
  // math.random(): a rerun must ask for the same keys.
  virtual absl::StatusOr<std::string> Run(
      const Script& script, absl::Span<const std::string> keys,
      absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
      CallCommand call) = 0;
  virtual absl::Duration MonotonicTime() const = 0;
};

// What handlers can do while their pass runs in the Lua process.
class ScriptPass {
 public:
  virtual ~ScriptPass() = default;

  // As ScriptInterpreter::Run().
  virtual absl::StatusOr<std::string> Run(
      const Script& script, absl::Span<const std::string> keys,
      absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
      ScriptInterpreter::CallCommand call) = 0;
  virtual void EndJob(absl::string_view reply) = 0;
  virtual std::string CheckPermission(const Identity& identity,
                                      absl::string_view key,
                                      bool writes) const = 0;
  // Runs KEYS or SCAN, which does not see the writes of its own batch.
  virtual std::string ListKeys(Arguments arguments,
                               Database database) const = 0;
  virtual absl::Duration MonotonicTime() const = 0;
};

// The server's handle of a Lua process. Its methods block. The message of a
// failure starts with the error code.
class ScriptRunner {
 public:
  // Returns the answer, or none if the message is malformed.
  using Handler = absl::FunctionRef<std::optional<std::string>(
      ScriptMessageKind, absl::string_view)>;

  virtual ~ScriptRunner() = default;

  // Sends a kEvaluate, and passes on the messages up to and including kDone. A
  // failure means that the current job was stopped or could not run. Reads do
  // not count as its time. It calls `may_run` every few milliseconds, and stops
  // the job if that returns false.
  virtual absl::Status Evaluate(absl::string_view request, Handler handler,
                                absl::FunctionRef<bool()> may_run) = 0;
  // For a handler. False if the pool stops first.
  virtual bool Await(const server::Notification& done) = 0;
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

#endif  // KV739_SERVER_REDIS_WORKSPACE_SCRIPT_H_
