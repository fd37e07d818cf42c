#include "server/config/memory_defaults.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/supervisor_protocol.h"
#include "server/config/store_sizes.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

constexpr const char* kSegmentSetting = "storage.wal_segment_bytes";

// A single server resolves no names, which could delay its start.
uint64_t CountLocalServers(const Configuration& configuration) {
  if (!configuration.cluster) return 0;
  uint64_t count = 0;
  for (const kv::ServerLine& server : configuration.cluster->servers) {
    const std::string& host = server.address.host;
    const bool local =
        configuration.self
            ? absl::EqualsIgnoreCase(host, configuration.self->host) ||
                  absl::EqualsIgnoreCase(host, "localhost") ||
                  IsLocalAddress(host)
            : IsLocalHost(host);
    if (local) ++count;
  }
  return count;
}

// A start reads one segment and fills up to two, and the servers of a host
// usually share a disk.
void FitSegmentsToHost(Configuration* configuration) {
  constexpr uint64_t kHostBytes = 1 << 30;
  uint64_t& bytes = configuration->settings.wal_segment_bytes;
  const uint64_t servers = CountLocalServers(*configuration);
  if (servers * bytes <= kHostBytes) return;
  bytes = std::max<uint64_t>(4 << 20, std::bit_floor(kHostBytes / servers));
  configuration->places[kSegmentSetting] =
      absl::StrCat("the ", servers, " servers on this host");
}

}  // namespace

MemoryBudget MemoryOfServer(const Configuration& configuration) {
  MemoryBudget memory = UsableMemory();
  if (!memory.limited || !configuration.cluster ||
      std::getenv(kv::kSupervisorVariable) == nullptr) {
    return memory;
  }
  uint64_t servers = 1;
  for (const kv::ServerLine& server : configuration.cluster->servers) {
    if (server.address != configuration.self &&
        IsLocalHost(server.address.host)) {
      ++servers;
    }
  }
  memory.bytes /= servers;
  return memory;
}

void FitDefaultsTo(const MemoryBudget& memory, Configuration* configuration) {
  Settings& s = configuration->settings;
  const auto fit = [&](const char* name, uint64_t* bytes, uint64_t least) {
    const uint64_t scaled = memory.Scale(*bytes, least);
    if (scaled == *bytes || configuration->places.contains(name)) return;
    *bytes = scaled;
    configuration->places[name] =
        absl::StrCat("the memory limit of ", memory.bytes >> 20, " MiB");
  };
  // Room for several of the largest values, and for one message to a follower.
  const uint64_t queue = std::max<uint64_t>(4 << 20, s.max_append_bytes);
  fit("raft.max_inflight_bytes", &s.max_inflight_bytes, queue);
  fit("raft.max_uncommitted_bytes", &s.max_uncommitted_bytes, queue);
  fit("limits.max_peer_queue_bytes", &s.max_peer_queue_bytes,
      std::max(2 * queue, s.max_inflight_bytes));
  fit("raft.entry_cache_bytes", &s.entry_cache_bytes, 2 << 20);
  if (!configuration->places.contains(kSegmentSetting)) {
    // A start reads one segment at a time.
    fit(kSegmentSetting, &s.wal_segment_bytes, 16 << 20);
    FitSegmentsToHost(configuration);
  }
  fit("storage.wal_cache_bytes", &s.wal_cache_bytes, 2 << 20);
  fit("storage.write_buffer_bytes", &s.write_buffer_bytes, 4 << 20);
  fit("storage.block_cache_bytes", &s.block_cache_bytes, 16 << 20);
  fit("redis.script_memory_bytes", &s.redis_script_memory_bytes, 8 << 20);
}

std::string MemoryWarning(const Settings& settings,
                          const MemoryBudget& memory) {
  // Code, stacks, connections and requests in flight.
  constexpr uint64_t kProcessBytes = 80 << 20;
  // Four of RocksDB, and three in front of it.
  constexpr uint64_t kWriteBuffers = 7;
  const uint64_t needed =
      kProcessBytes + settings.block_cache_bytes +
      kWriteBuffers * EffectiveWriteBufferBytes(settings) +
      settings.wal_cache_bytes + settings.entry_cache_bytes +
      settings.max_uncommitted_bytes + settings.max_peer_queue_bytes +
      memory.bytes / 100 * settings.value_cache_percent;
  if (needed <= memory.bytes) return "";
  return absl::StrCat(
      "with these settings the server can use about ", needed >> 20,
      " MiB of memory, but ",
      memory.limited ? "its memory limit is " : "the host has ",
      memory.bytes >> 20,
      " MiB, so the kernel may kill it. Give it more memory (at least 256 "
      "MiB), or lower storage.block_cache_bytes, storage.write_buffer_bytes "
      "or storage.value_cache_percent");
}

}  // namespace kv739::server
