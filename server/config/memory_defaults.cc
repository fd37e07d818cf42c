#include "server/config/memory_defaults.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <utility>
#include <vector>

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

struct MemoryRow {
  const char* setting;  // null: it has none
  uint64_t* bytes;
  uint64_t least;  // to which it shrinks under a memory limit
  // How often it counts under steady load, and how often besides when clients
  // overload the server. Neither: it is a part of another row.
  uint64_t steady;
  uint64_t overload;
};

// Every limit on memory. Those of a group or a peer count once.
std::vector<MemoryRow> MemoryTable(Settings* s) {
  constexpr uint64_t kMiB = 1 << 20;
  MemoryLimits& m = s->memory;
  // Room for several of the largest values, and for one message to a follower.
  const uint64_t queue = std::max(4 * kMiB, s->max_append_bytes);
  return {
      {"raft.max_inflight_bytes", &s->max_inflight_bytes, queue, 0, 0},
      // Large values, and writes that wait for disk space, get as much again.
      {"raft.max_uncommitted_bytes", &s->max_uncommitted_bytes, queue, 1, 2},
      {"limits.max_peer_queue_bytes", &s->max_peer_queue_bytes, 2 * queue, 1,
       0},
      {"raft.entry_cache_bytes", &s->entry_cache_bytes, 2 * kMiB, 1, 0},
      {"storage.wal_cache_bytes", &s->wal_cache_bytes, 2 * kMiB, 1, 0},
      // Four of RocksDB, and three in front of it.
      {"storage.write_buffer_bytes", &s->write_buffer_bytes, 4 * kMiB, 7, 0},
      {"storage.block_cache_bytes", &s->block_cache_bytes, 16 * kMiB, 1, 0},
      {"watch.cache_bytes", &s->watch_cache_bytes, UINT64_MAX, 0, 1},
      {nullptr, &m.transactions, 8 * kMiB, 0, 2},
      // These two have room for the largest message.
      {nullptr, &m.unfinished_requests, 32 * kMiB, 0, 1},
      {nullptr, &m.grpc, 64 * kMiB, 0, 1},
      {nullptr, &m.results, 16 * kMiB, 0, 1},
      {nullptr, &m.results_of_connection, 16 * kMiB, 0, 0},
      {nullptr, &m.forwarded, 16 * kMiB, 0, 1},
      {nullptr, &m.forwarded_to_group, 8 * kMiB, 0, 0},
      {nullptr, &m.fetched_events, 16 * kMiB, 0, 1},
      {nullptr, &m.sent_events, 8 * kMiB, 0, 1},
      {nullptr, &m.http_requests, 8 * kMiB, 0, 1},
      {nullptr, &m.http_responses, 16 * kMiB, 0, 1},
      {nullptr, &m.redis_connection, 8 * kMiB, 0, 0},
      {nullptr, &m.redis_requests, 16 * kMiB, 0, 1},
      {nullptr, &m.redis_replies, 16 * kMiB, 0, 1},
      // These are shares of the memory.
      {nullptr, &s->redis_script_memory_bytes, UINT64_MAX, 0, 4},
      {nullptr, &s->redis_transaction_bytes, UINT64_MAX, 0, 4},
      {nullptr, &m.redis_reads, UINT64_MAX, 0, 2},
      {nullptr, &m.redis_large_command, UINT64_MAX, 0, 1},
      {nullptr, &m.views, UINT64_MAX, 0, 1},
  };
}

// In MiB: under steady load, and under overload.
std::pair<uint64_t, uint64_t> SumLimits(Settings settings,
                                        const MemoryBudget& memory) {
  constexpr uint64_t kProcessBytes = 80 << 20;  // code, stacks and connections
  settings.write_buffer_bytes = EffectiveWriteBufferBytes(settings);
  uint64_t steady =
      kProcessBytes + memory.bytes / 100 * settings.value_cache_percent;
  uint64_t overload = 0;
  for (const MemoryRow& row : MemoryTable(&settings)) {
    steady += row.steady * *row.bytes;
    overload += row.overload * *row.bytes;
  }
  return {steady >> 20, (steady + overload) >> 20};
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
  const auto set = [&](const char* name, uint64_t* bytes, uint64_t scaled) {
    if (name == nullptr) *bytes = scaled;
    if (scaled == *bytes || configuration->places.contains(name)) return;
    *bytes = scaled;
    configuration->places[name] =
        absl::StrCat("the memory limit of ", memory.bytes >> 20, " MiB");
  };
  const auto fit = [&](const char* name, uint64_t* bytes, uint64_t least) {
    set(name, bytes, memory.Scale(*bytes, least));
  };
  for (const MemoryRow& row : MemoryTable(&s)) {
    const bool holds_window = row.bytes == &s.max_peer_queue_bytes;
    fit(row.setting, row.bytes,
        std::max(row.least, holds_window ? s.max_inflight_bytes : 0));
  }
  // A power of two, because a leader runs batches only for equal settings.
  const uint64_t share = std::clamp<uint64_t>(std::bit_floor(memory.bytes / 16),
                                              16 << 20, 256 << 20);
  set("redis.transaction_bytes", &s.redis_transaction_bytes, share);
  set("redis.script_memory_bytes", &s.redis_script_memory_bytes,
      std::max(share, memory.Scale(64 << 20, 0)));
  s.memory.redis_reads = std::max<uint64_t>(memory.bytes / 16, 16 << 20);
  s.memory.views = memory.bytes / 16;
  s.memory.redis_large_command =
      std::clamp<uint64_t>(memory.bytes / 8, 32 << 20, 64 << 20);
  if (!configuration->places.contains(kSegmentSetting)) {
    // A start reads one segment at a time.
    fit(kSegmentSetting, &s.wal_segment_bytes, 16 << 20);
    FitSegmentsToHost(configuration);
  }
}

std::string DescribeMemory(const Settings& settings,
                           const MemoryBudget& memory) {
  const auto [steady, overload] = SumLimits(settings, memory);
  return absl::StrCat("memory: ", memory.bytes >> 20,
                      " MiB; the limits add up to ", steady,
                      " MiB under steady load, and to ", overload,
                      " MiB if every front end is overloaded at once");
}

std::string MemoryWarning(const Settings& settings,
                          const MemoryBudget& memory) {
  const uint64_t needed = SumLimits(settings, memory).first;
  if (needed <= memory.bytes >> 20) return "";
  return absl::StrCat(
      "with these settings the server can use about ", needed,
      " MiB of memory, but ",
      memory.limited ? "its memory limit is " : "the host has ",
      memory.bytes >> 20,
      " MiB, so the kernel may kill it. Give it more memory (at least 256 "
      "MiB), or lower storage.block_cache_bytes, storage.write_buffer_bytes "
      "or storage.value_cache_percent");
}

}  // namespace kv739::server
