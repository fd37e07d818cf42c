// Limits the write buffer to what a full disk can still take.
#ifndef KV739_SERVER_CONFIG_WRITE_BUFFER_LIMIT_H_
#define KV739_SERVER_CONFIG_WRITE_BUFFER_LIMIT_H_

#include <algorithm>
#include <cstdint>

#include "server/config/settings.h"

namespace kv739::server {

// When the disk becomes full, the buffered writes must fit into the reserve.
// Otherwise the store stops, and can no longer apply the deletes that free
// disk space.
inline uint64_t EffectiveWriteBufferBytes(const Settings& settings) {
  constexpr uint64_t kBuffersInReserve = 4;
  constexpr uint64_t kMinBufferBytes = 1 << 20;
  if (settings.disk_reserve_bytes == 0) return settings.write_buffer_bytes;
  return std::min(settings.write_buffer_bytes,
                  std::max(settings.disk_reserve_bytes / kBuffersInReserve,
                           kMinBufferBytes));
}

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_WRITE_BUFFER_LIMIT_H_
