// A pass over a batch with scripts, in the Lua process. All handlers run there,
// so that only new keys, replies and the final writes cross the socket.
// script_batch.h is the server's side.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_PASS_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_PASS_H_

#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/frontend/redis/engine/job.h"

namespace kv739::redis {

class ScriptPass {
 public:
  // Sends a message. Its answer, if it needs one, is valid until the next call.
  using Send = absl::FunctionRef<absl::string_view(ScriptMessageKind,
                                                   absl::string_view)>;

  // Handles a kEvaluate, and sends the kDone. False if it is malformed.
  static bool Serve(absl::string_view request, ScriptInterpreter* interpreter,
                    Send send);

  // As ScriptInterpreter::Run().
  absl::StatusOr<std::string> Run(const Script& script,
                                  absl::Span<const std::string> keys,
                                  absl::Span<const std::string> arguments,
                                  Protocol protocol, uint64_t seed,
                                  ScriptInterpreter::CallCommand call);
  void EndJob(absl::string_view reply);
  std::string CheckPermission(const Identity& identity, absl::string_view key,
                              bool writes) const;
  // KEYS or SCAN. It does not see the writes of its own batch.
  std::string ListKeys(Arguments arguments, Database database) const;
  absl::Duration MonotonicTime() const { return interpreter_.MonotonicTime(); }

 private:
  ScriptPass(ScriptInterpreter* interpreter, Send send)
      : interpreter_(*interpreter), send_(send) {}

  ScriptInterpreter& interpreter_;
  const Send send_;
  bool job_has_run_a_script_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_SCRIPT_PASS_H_
