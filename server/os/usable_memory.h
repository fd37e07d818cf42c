// How much memory this process may use.
#ifndef KV739_SERVER_BASE_USABLE_MEMORY_H_
#define KV739_SERVER_BASE_USABLE_MEMORY_H_

#include <cstdint>
#include <string>

namespace kv739::server {

// Below this, a server gives up some speed to save memory.
inline constexpr uint64_t kLowMemoryBytes = 768 << 20;

struct MemoryBudget {
  uint64_t bytes = 0;
  // `bytes` comes from the limit of a control group (a container, a unit of
  // systemd), not from the size of the host.
  bool limited = false;

  // The size for a cache or queue whose default is `full`. Under a limit below
  // 2 GiB it shrinks in proportion, in whole MiB, but not below `least`.
  uint64_t Scale(uint64_t full, uint64_t least) const;
};

// The host's memory, or the lowest limit of the process's control groups. /proc
// and /sys are looked for below `root`.
MemoryBudget UsableMemory(const std::string& root = "");

// By default, jemalloc keeps freed pages for ten seconds or more.
void ReturnFreedMemorySoon();
// It keeps them for ever if their thread goes idle. This returns those of the
// calling thread's arena.
void ReturnFreedMemoryNow();

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_USABLE_MEMORY_H_
