#include "server/config/store_sizes.h"

#include <algorithm>
#include <random>

#include "kv/format/records.h"
#include "kv/request/transaction.h"
#include "server/log/logging.h"

namespace kv739::server {

uint64_t EffectiveWriteBufferBytes(const Settings& settings) {
  constexpr uint64_t kBuffersInReserve = 4;
  constexpr uint64_t kMinBufferBytes = 1 << 20;
  if (settings.disk_reserve_bytes == 0) return settings.write_buffer_bytes;
  return std::min(settings.write_buffer_bytes,
                  std::max(settings.disk_reserve_bytes / kBuffersInReserve,
                           kMinBufferBytes));
}

uint64_t Staggered(uint64_t threshold) {
  return threshold - std::random_device()() % 256 * threshold / 1024;
}

kv::EngineOptions EngineOptionsOf(const Settings& settings) {
  const uint64_t buffer_bytes = EffectiveWriteBufferBytes(settings);
  if (buffer_bytes < settings.write_buffer_bytes) {
    LogWarn(EventType::kStorage, "using write buffers of ", buffer_bytes >> 20,
            " MiB, less than storage.write_buffer_bytes, so that a full disk "
            "can compact their files; to use the full size, set "
            "storage.disk_reserve_bytes to four times that size");
  }
  kv::EngineOptions engine_options;
  engine_options.write_buffer_bytes = buffer_bytes;
  engine_options.block_cache_bytes = settings.block_cache_bytes;
  return engine_options;
}

kv::BufferOptions BufferOptionsOf(const Settings& settings, uint64_t memory) {
  const uint64_t buffer_bytes = EffectiveWriteBufferBytes(settings);
  // A generation goes to RocksDB past its write buffers. The larger it is, the
  // more of what was written again in it is written out once.
  kv::BufferOptions buffer;
  buffer.write_out_bytes = Staggered(buffer_bytes);
  buffer.max_dirty_bytes = 2 * buffer_bytes;
  buffer.cache_bytes = buffer_bytes;
  // No further than to a thirty-second of the memory.
  buffer.max_run_factor =
      std::clamp<uint64_t>(memory / 32 / buffer.max_dirty_bytes, 1, 4);
  buffer.value_cache_bytes = memory / 100 * settings.value_cache_percent;
  buffer.is_cached = kv::IsReadByKey;
  buffer.spill_bytes = memory / 24;
  return buffer;
}

}  // namespace kv739::server
