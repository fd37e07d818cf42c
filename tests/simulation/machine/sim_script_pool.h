// Threads for Redis batches that wait for keys. Only one thread of the
// simulation runs at a time, so a seed still decides everything.
//
// Every script does the same: it reads an element of the list KEYS[1], and
// increments the key ARGV[1] with GET and SET.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_SCRIPT_POOL_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_SCRIPT_POOL_H_

#include <list>
#include <memory>

#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/script.h"

namespace kv739::world {

class SimScriptPool final : public redis::ScriptPool {
 public:
  explicit SimScriptPool(redis::Backend* backend);
  ~SimScriptPool() override;

  void Post(absl::AnyInvocable<void(redis::ScriptRunner&)> task) override;
  // Runs the threads whose wait is over.
  void Resume();
  // Ends all waits. The backend must still accept tasks.
  void Stop();

 private:
  class Thread;

  redis::Backend* const backend_;
  std::list<std::unique_ptr<Thread>> threads_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_SCRIPT_POOL_H_
