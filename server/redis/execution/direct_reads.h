// Reads from this server's own replica without a request, whether it leads or
// not (docs/internals/redis.md).
//
// Threads: any.
#ifndef KV739_SERVER_REDIS_EXECUTION_DIRECT_READS_H_
#define KV739_SERVER_REDIS_EXECUTION_DIRECT_READS_H_

#include <optional>
#include <string>

#include "server/redis/workspace/backend.h"
#include "server/redis/workspace/value.h"

namespace kv739::redis {

struct DirectRead {
  std::optional<KeyState> state;  // none: only a request can read it
  bool needs_disk = false;        // or a thread that may wait
};

// The page as it is under its root in `fetched`.
DirectRead ReadPageDirectly(const EngineOptions& options,
                            const KeyStates& fetched, const std::string& key,
                            bool may_wait);
// The key as the replica has it, which may be outdated. So nothing that depends
// on it may be reported until a transaction has compared its version.
DirectRead ReadKeyDirectly(const EngineOptions& options,
                           const Identity& identity, const std::string& key);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_DIRECT_READS_H_
