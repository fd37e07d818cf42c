// Exchanges messages with a Lua process, and enforces the time limit of each
// script. It replaces the process after any failure.
//
// Threads: one, which must outlive it.
#ifndef KV739_SERVER_REDIS_SCRIPT_PROCESS_RUNNER_H_
#define KV739_SERVER_REDIS_SCRIPT_PROCESS_RUNNER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "server/redis/script/core_affinity.h"
#include "server/redis/script/lua_process.h"
#include "server/redis/script/script_pool.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

class ProcessRunner final : public ScriptRunner {
 public:
  // A running script fails soon after `stopping` is set.
  ProcessRunner(const ScriptLimits& limits, const std::atomic<bool>* stopping)
      : limits_(limits), stopping_(stopping) {}

  absl::Status Evaluate(absl::string_view request, Handler handler,
                        absl::FunctionRef<bool()> may_run) override;
  bool Await(const server::Notification& done) override;
  absl::Status Compile(const Script& script) override;
  // After the last script of a batch.
  void EndBatch() { affinity_.Release(); }

 private:
  class TimeBudget;

  absl::Status StartProcess();
  absl::Status Exchange(ScriptMessage::Kind kind, absl::string_view request,
                        Handler handler, absl::FunctionRef<bool()> may_run);
  absl::Status AwaitDone(const TimeBudget& budget, Handler handler,
                         absl::FunctionRef<bool()> may_run);
  // Stops the process, and returns the error for the client.
  absl::Status Abandon(bool out_of_time);

  const ScriptLimits limits_;
  const std::atomic<bool>* const stopping_;
  std::unique_ptr<LuaProcess> process_;
  uint64_t initial_bytes_ = 0;  // of `process_`, before its first script
  CoreAffinity affinity_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_PROCESS_RUNNER_H_
