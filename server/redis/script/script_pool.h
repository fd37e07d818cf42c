// Runs Lua scripts in confined child processes, one for each thread of a pool.
// Threads and processes start when they are first needed.
#ifndef KV739_SERVER_REDIS_SCRIPT_SCRIPT_POOL_H_
#define KV739_SERVER_REDIS_SCRIPT_SCRIPT_POOL_H_

#include <cstdint>
#include <memory>

#include "absl/time/time.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

// Of one run.
struct ScriptLimits {
  absl::Duration time = absl::Seconds(1);  // of the CPU
  uint64_t memory_bytes = 64 << 20;
  bool enabled = true;
  uint64_t transaction_bytes = 16 << 20;  // as in EngineOptions
};

// Its destructor ends the running scripts, and waits for their tasks.
std::unique_ptr<ScriptPool> MakeScriptPool(const ScriptLimits& limits);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_SCRIPT_POOL_H_
