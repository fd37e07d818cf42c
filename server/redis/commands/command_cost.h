// What a command costs its namespace before it runs. Its reply costs extra, but
// the work inside a script does not.
#ifndef KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_
#define KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_

#include <string>

#include "kv/cluster/namespaces.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

struct CommandCost {
  // The stored key or prefix that chooses the namespace. It may be empty.
  std::string key;
  kv::Usage usage;  // the keys that it names, at least one, and its arguments
};

// For both functions, the arguments may be invalid.
CommandCost CostOf(const Command& command, const Arguments& arguments,
                   const Identity& identity, Database database);
// Whether lock libraries renew or release their locks with such a command.
bool MayKeepLock(const Command& command, const Arguments& arguments);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_
