// How much memory this process may use.
#ifndef KV739_SERVER_BASE_USABLE_MEMORY_H_
#define KV739_SERVER_BASE_USABLE_MEMORY_H_

#include <cstdint>
#include <string>

namespace kv739::server {

// The bytes of the host, or fewer if a control group of the process (a
// container, a unit of systemd) has a limit. /proc and /sys are looked for
// below `root`.
uint64_t UsableMemory(const std::string& root = "");

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_USABLE_MEMORY_H_
