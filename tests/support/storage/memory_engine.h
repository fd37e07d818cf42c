// A store in memory, for tests and the simulator.
#ifndef KV739_TESTS_SUPPORT_STORAGE_MEMORY_ENGINE_H_
#define KV739_TESTS_SUPPORT_STORAGE_MEMORY_ENGINE_H_

#include <functional>
#include <memory>
#include <utility>

#include "kv/store/engine.h"

namespace kv739::kv {

class MemoryEngine : public Engine {
 public:
  // Loses what was not flushed.
  virtual void Crash() = 0;

  // ReadCached() leaves out the keys of the engine that `is_cold`.
  void SetCold(std::function<bool(absl::string_view key)> is_cold) {
    is_cold_ = std::move(is_cold);
  }
  void ReadCached(absl::Span<KeyRead> reads) const override {
    for (KeyRead& read : reads) {
      if (!is_cold_ || !is_cold_(read.key.bytes))
        Engine::ReadCached({&read, 1});
    }
  }

  bool stalled = false;  // Apply() fails as with full write buffers
  bool is_full = false;  // the same, only for a batch that needs room
  Backlog reported_backlog = Backlog::kNone;

 private:
  std::function<bool(absl::string_view key)> is_cold_;
};
std::unique_ptr<MemoryEngine> NewMemoryEngine();

}  // namespace kv739::kv

#endif  // KV739_TESTS_SUPPORT_STORAGE_MEMORY_ENGINE_H_
