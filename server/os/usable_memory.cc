#include "server/os/usable_memory.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] int mallctl(const char*, void*, size_t*, void*,
                                     size_t);

namespace kv739::server {
namespace {

// The lowest number in the files `name` of a control group and those above it.
uint64_t LowestLimit(const std::string& mount, std::string group,
                     const char* name) {
  uint64_t lowest = UINT64_MAX;
  while (true) {
    uint64_t limit = 0;
    // No limit is written "max".
    if (std::ifstream(absl::StrCat(mount, group, "/", name)) >> limit) {
      lowest = std::min(lowest, limit);
    }
    const size_t slash = group.rfind('/');
    if (slash == std::string::npos) return lowest;
    group.resize(slash);
  }
}

}  // namespace

uint64_t MemoryBudget::Scale(uint64_t full, uint64_t least) const {
  constexpr uint64_t kEnoughForDefaults = uint64_t{2} << 30;
  if (!limited || bytes >= kEnoughForDefaults) return full;
  const uint64_t mebibytes = (full >> 20) * bytes / kEnoughForDefaults;
  return std::min(full, std::max(least, mebibytes << 20));
}

void ReturnFreedMemorySoon() {
  if (mallctl == nullptr) return;  // another allocator
  ssize_t milliseconds = 100;
  for (const char* name : {"arenas.dirty_decay_ms", "arena.0.dirty_decay_ms",
                           "arena.1.dirty_decay_ms"}) {
    mallctl(name, nullptr, nullptr, &milliseconds, sizeof milliseconds);
  }
  bool on = true;
  mallctl("background_thread", nullptr, nullptr, &on, sizeof on);
}

void ReturnFreedMemoryNow() {
  unsigned arena = 0;
  size_t size = sizeof arena;
  if (mallctl == nullptr ||
      mallctl("thread.arena", &arena, &size, nullptr, 0) != 0) {
    return;
  }
  mallctl("thread.tcache.flush", nullptr, nullptr, nullptr, 0);
  mallctl(absl::StrCat("arena.", arena, ".purge").c_str(), nullptr, nullptr,
          nullptr, 0);
}

MemoryBudget UsableMemory(const std::string& root) {
  const uint64_t host = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) *
                        static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  uint64_t bytes = host;
  const std::string mount = root + "/sys/fs/cgroup";
  std::ifstream groups(root + "/proc/self/cgroup");
  // "0::/path", or "4:memory:/path" with version 1 of control groups.
  for (std::string line; std::getline(groups, line);) {
    const std::string group =
        line.substr(std::min(line.find('/'), line.size()));
    if (absl::StartsWith(line, "0::")) {
      bytes = std::min({bytes, LowestLimit(mount, group, "memory.max"),
                        LowestLimit(mount, group, "memory.high")});
    } else if (absl::StrContains(line, ":memory:")) {
      bytes = std::min(bytes, LowestLimit(mount + "/memory", group,
                                          "memory.limit_in_bytes"));
    }
  }
  return {bytes, bytes < host};
}

}  // namespace kv739::server
