// Dispatches the second word of commands such as CLIENT and CONFIG.
#ifndef KV739_SERVER_FRONTEND_REDIS_COMMANDS_SUBCOMMAND_H_
#define KV739_SERVER_FRONTEND_REDIS_COMMANDS_SUBCOMMAND_H_

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "server/frontend/redis/commands/command.h"
#include "server/frontend/redis/commands/services.h"

namespace kv739::redis {

// The rows have `local` handlers, and their arity counts both words.
inline void RunSubcommand(absl::Span<const Command> rows,
                          const LocalContext& context) {
  const Arguments& arguments = context.arguments;
  const std::string name = absl::AsciiStrToLower(
      absl::StrCat(arguments[0], "|", Excerpt(arguments[1])));
  for (const Command& row : rows) {
    if (!absl::EqualsIgnoreCase(row.name, arguments[1])) continue;
    if (row.TakesArguments(arguments.size())) return row.local(context);
    return context.reply.Error(WrongArity(name));
  }
  context.services.count_unknown(name);
  context.reply.Error(UnknownSubcommand(arguments));
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_COMMANDS_SUBCOMMAND_H_
