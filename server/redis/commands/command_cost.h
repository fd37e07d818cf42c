// What a command costs its namespace before it runs. Its reply costs extra, but
// the work inside a script does not.
#ifndef KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_
#define KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_

#include "absl/strings/string_view.h"
#include "kv/cluster/namespaces.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

struct CommandCost {
  // It chooses the namespace. For KEYS and SCAN it is their pattern.
  absl::string_view first_key;
  kv::Usage usage;  // the keys that it names, at least one, and its arguments
};

// The arguments may be invalid.
CommandCost CostOf(const Command& command, const Arguments& arguments);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_COMMAND_COST_H_
