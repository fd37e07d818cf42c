// The write buffer without its thread, for the simulator.
#ifndef KV739_KV_STORE_BUFFERED_ENGINE_H_
#define KV739_KV_STORE_BUFFERED_ENGINE_H_

#include <functional>
#include <memory>

#include "kv/store/engine.h"

namespace kv739::kv {

// Must run `write_out` later, unless the engine is destroyed first.
using ScheduleWriteOut = std::function<void(std::function<void()> write_out)>;

std::unique_ptr<Engine> NewBufferedEngine(std::unique_ptr<Engine> engine,
                                          const BufferOptions& options,
                                          ScheduleWriteOut schedule);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_BUFFERED_ENGINE_H_
