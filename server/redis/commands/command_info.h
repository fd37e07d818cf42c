// COMMAND: describes the table of commands in the form of Redis 7.
#ifndef KV739_SERVER_REDIS_COMMANDS_COMMAND_INFO_H_
#define KV739_SERVER_REDIS_COMMANDS_COMMAND_INFO_H_

#include "server/redis/commands/command.h"

namespace kv739::redis {

void DescribeCommands(const LocalContext& context);
absl::Span<const Command> CommandSubcommands();

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_COMMAND_INFO_H_
