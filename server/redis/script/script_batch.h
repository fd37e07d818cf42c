// Has a Lua process evaluate a batch with scripts (script_pass.h). It trusts
// nothing that the process sends. The dispatcher checks the caller's role for
// each key that is read or written.
//
// Threads: one of the pool.
#ifndef KV739_SERVER_REDIS_SCRIPT_SCRIPT_BATCH_H_
#define KV739_SERVER_REDIS_SCRIPT_SCRIPT_BATCH_H_

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "server/redis/workspace/evaluation.h"

namespace kv739::redis {

struct Services;

// `load` adds keys to `fetched`, or fails. Then the pass is void, and its
// workspace misses those keys.
Evaluation EvaluateScripts(
    absl::Span<const Job> jobs, Pass* pass, const KeyStates& fetched,
    ScriptRunner& runner, Services* services,
    absl::FunctionRef<bool(const std::vector<std::string>&)> load);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_SCRIPT_BATCH_H_
