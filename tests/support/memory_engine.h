// A store in memory, for tests and the simulator.
#ifndef KV739_TESTS_SUPPORT_MEMORY_ENGINE_H_
#define KV739_TESTS_SUPPORT_MEMORY_ENGINE_H_

#include <memory>

#include "kv/store/engine.h"

namespace kv739::kv {

class MemoryEngine : public Engine {
 public:
  // Loses what was not flushed.
  virtual void Crash() = 0;
};
std::unique_ptr<MemoryEngine> NewMemoryEngine();

}  // namespace kv739::kv

#endif  // KV739_TESTS_SUPPORT_MEMORY_ENGINE_H_
