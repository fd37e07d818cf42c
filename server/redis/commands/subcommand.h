// Dispatches the second word of commands such as CLIENT and CONFIG.
#ifndef KV739_SERVER_REDIS_COMMANDS_SUBCOMMAND_H_
#define KV739_SERVER_REDIS_COMMANDS_SUBCOMMAND_H_

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"

namespace kv739::redis {

// The arity of a row counts both words. A failure has the client's error.
inline absl::StatusOr<const Command*> FindSubcommand(
    absl::Span<const Command> rows, const Arguments& arguments,
    const Services* counts_unknown = nullptr) {
  const std::string name = absl::AsciiStrToLower(
      absl::StrCat(arguments[0], "|", Excerpt(arguments[1])));
  for (const Command& row : rows) {
    if (!absl::EqualsIgnoreCase(row.name, arguments[1])) continue;
    if (row.TakesArguments(arguments.size())) return &row;
    return absl::InvalidArgumentError(WrongArity(name));
  }
  if (counts_unknown != nullptr) counts_unknown->count_unknown(name);
  return absl::NotFoundError(UnknownSubcommand(arguments));
}

// For rows with `local` handlers.
inline void RunSubcommand(absl::Span<const Command> rows,
                          const LocalContext& context) {
  const auto row = FindSubcommand(rows, context.arguments, &context.services);
  if (!row.ok()) return context.reply.Error(row.status().message());
  (*row)->local(context);
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SUBCOMMAND_H_
