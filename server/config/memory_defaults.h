// Fits the default sizes of caches and queues to a container's memory limit,
// and that of WAL segments also to the number of servers on the host.
#ifndef KV739_SERVER_CONFIG_MEMORY_DEFAULTS_H_
#define KV739_SERVER_CONFIG_MEMORY_DEFAULTS_H_

#include <string>

#include "server/config/configuration.h"
#include "server/config/settings.h"
#include "server/os/usable_memory.h"

namespace kv739::server {

// The memory of this server. The servers of one supervisor share a limit in
// equal parts. May block on name resolution.
MemoryBudget MemoryOfServer(const Configuration& configuration);

// Lowers the sizes that were not set explicitly, and records the limit as their
// source. Without `configuration->self`, may block on name resolution.
void FitDefaultsTo(const MemoryBudget& memory, Configuration* configuration);

// A line for the log with the sums of all limits.
std::string DescribeMemory(const Settings& settings,
                           const MemoryBudget& memory);

// A line for the log if steady load alone could exceed `memory`, or "".
std::string MemoryWarning(const Settings& settings, const MemoryBudget& memory);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_MEMORY_DEFAULTS_H_
