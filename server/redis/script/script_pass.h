// A pass over a batch with scripts, in the Lua process. All handlers run there,
// so that only new keys, replies and the final writes cross the socket.
// script_batch.h is the server's side.
#ifndef KV739_SERVER_REDIS_SCRIPT_SCRIPT_PASS_H_
#define KV739_SERVER_REDIS_SCRIPT_SCRIPT_PASS_H_

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

// Sends a message. Its answer, if it needs one, is valid until the next call.
using SendToServer =
    absl::FunctionRef<absl::string_view(ScriptMessageKind, absl::string_view)>;

// Handles a kEvaluate, and sends the kDone. Returns false if it is malformed.
bool ServeScriptPass(absl::string_view request, ScriptInterpreter* interpreter,
                     SendToServer send);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_SCRIPT_PASS_H_
