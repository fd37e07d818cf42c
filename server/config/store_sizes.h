// Sizes the store's buffers and caches from the settings and the memory.
#ifndef KV739_SERVER_CONFIG_STORE_SIZES_H_
#define KV739_SERVER_CONFIG_STORE_SIZES_H_

#include <cstdint>

#include "kv/store/engine.h"
#include "server/config/settings.h"

namespace kv739::server {

// A flush makes a file of that size, which a compaction must be able to rewrite
// within the reserve.
uint64_t EffectiveWriteBufferBytes(const Settings& settings);

// Up to a quarter less. Members of a group get the same writes: with the same
// thresholds all would write out at once, and leave no majority that is quick.
uint64_t Staggered(uint64_t threshold);

// Logs a warning if the write buffers are smaller than configured.
kv::EngineOptions EngineOptionsOf(const Settings& settings);
// `memory`: of this server, in bytes.
kv::BufferOptions BufferOptionsOf(const Settings& settings, uint64_t memory);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_STORE_SIZES_H_
