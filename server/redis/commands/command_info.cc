#include "server/redis/commands/command_info.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <vector>

#include "server/redis/commands/subcommand.h"
#include "server/redis/commands/version.h"

namespace kv739::redis {
namespace {

// The number of its keys is its third word.
bool CountsItsKeys(const Command& command) {
  return command.Has(Command::kScript | Command::kScriptBySha);
}

// Redis's name for the family of the command.
const char* DocGroupOf(const Command& command) {
  const auto is_in = [&command](absl::Span<const Command> family) {
    return std::ranges::any_of(family, [&command](const Command& row) {
      return absl::string_view(row.name) == command.name;
    });
  };
  if (command.Has(Command::kTransaction)) return "transactions";
  if (is_in(EvalCommands()) || is_in(ScriptCommands())) return "scripting";
  if (is_in(ServerCommands())) return "server";
  if (!command.Has(Command::kRead | Command::kWrite)) return "connection";
  if (is_in(StringCommands()) || is_in(CounterCommands())) return "string";
  return is_in(HashCommands()) ? "hash" : "generic";
}

void AddStatusSet(absl::Span<const char* const> words, Reply& reply) {
  reply.Set(words.size());
  for (const char* word : words) reply.Status(word);
}

void AddCommandFlags(const Command& command, Reply& reply) {
  std::vector<const char*> flags;
  if (command.Has(Command::kWrite)) {
    flags.push_back("write");
  } else if (command.Has(Command::kRead)) {
    flags.push_back("readonly");
  }
  if (command.Has(Command::kBeforeAuth)) flags.push_back("no_auth");
  if (command.Has(Command::kNotInMulti) || command.in_cluster != nullptr) {
    flags.push_back("no_multi");
  }
  if (CountsItsKeys(command)) flags.push_back("movablekeys");
  AddStatusSet(flags, reply);
}

// One part of a key specification: its type, and numbers with their names.
void AddKeySearch(const char* type,
                  std::initializer_list<std::pair<const char*, int>> numbers,
                  Reply& reply) {
  reply.Map(2);
  reply.Bulk("type");
  reply.Bulk(type);
  reply.Bulk("spec");
  reply.Map(numbers.size());
  for (const auto& [name, number] : numbers) {
    reply.Bulk(name);
    reply.Integer(number);
  }
}

void AddKeySpecifications(const Command& command, Reply& reply) {
  const Command::KeyPositions& keys = command.keys;
  const bool counted = CountsItsKeys(command);
  if (!counted && keys.first == 0) return reply.Set(0);
  reply.Set(1);
  reply.Map(3);
  reply.Bulk("flags");
  AddStatusSet({command.Has(Command::kWrite) ? "RW" : "RO"}, reply);
  reply.Bulk("begin_search");
  AddKeySearch("index", {{"index", counted ? 2 : keys.first}}, reply);
  reply.Bulk("find_keys");
  if (counted) {
    return AddKeySearch(
        "keynum", {{"keynumidx", 0}, {"firstkey", 1}, {"keystep", 1}}, reply);
  }
  const int last = keys.last < 0 ? keys.last : keys.last - keys.first;
  AddKeySearch("range",
               {{"lastkey", last}, {"keystep", keys.step}, {"limit", 0}},
               reply);
}

void AddCommandInfo(const Command& command, Reply& reply) {
  reply.Array(10);
  reply.Bulk(command.name);
  reply.Integer(command.arity);
  AddCommandFlags(command, reply);
  reply.Integer(command.keys.first);
  reply.Integer(command.keys.last);
  reply.Integer(command.keys.step);
  reply.Set(0);  // ACL categories
  reply.Set(0);  // tips
  AddKeySpecifications(command, reply);
  reply.Set(0);  // subcommands
}

bool IsKeyPosition(const Command& command, int position) {
  const Command::KeyPositions& keys = command.keys;
  return keys.first != 0 && position >= keys.first &&
         (keys.last < 0 || position <= keys.last) &&
         (position - keys.first) % std::max(keys.step, 1) == 0;
}

// redis-cli shows them as hints while the user types.
void AddArgumentDocs(const Command& command, Reply& reply) {
  const int required = std::abs(command.arity) - 1;
  const int count = required + (command.arity < 0 ? 1 : 0);
  reply.Array(static_cast<size_t>(count));
  for (int position = 1; position <= count; ++position) {
    const bool is_key = IsKeyPosition(command, position);
    const bool is_rest = position > required;
    reply.Map(is_rest ? 3 : 2);
    reply.Bulk("name");
    reply.Bulk(is_key ? "key" : "arg");
    reply.Bulk("type");
    reply.Bulk(is_key ? "key" : "string");
    if (!is_rest) continue;
    reply.Bulk("flags");
    AddStatusSet({"optional", "multiple"}, reply);
  }
}

void AddCommandDocs(const Command& command, Reply& reply) {
  reply.Bulk(command.name);
  reply.Map(4);
  reply.Bulk("summary");
  reply.Bulk("As in Redis; docs/guides/redis.md lists the differences");
  reply.Bulk("since");
  reply.Bulk(kRedisVersion);
  reply.Bulk("group");
  reply.Bulk(DocGroupOf(command));
  reply.Bulk("arguments");
  AddArgumentDocs(command, reply);
}

// Null for an unknown name. Without names, all commands.
std::vector<const Command*> NamedCommands(const Arguments& arguments) {
  if (arguments.size() <= 2)
    return {AllCommands().begin(), AllCommands().end()};
  std::vector<const Command*> commands;
  commands.reserve(arguments.size() - 2);
  for (size_t n = 2; n < arguments.size(); ++n) {
    commands.push_back(FindCommand(arguments[n]));
  }
  return commands;
}

void CommandCount(const LocalContext& context) {
  context.reply.Integer(static_cast<int64_t>(AllCommands().size()));
}

void CommandInfo(const LocalContext& context) {
  const std::vector<const Command*> commands = NamedCommands(context.arguments);
  context.reply.Array(commands.size());
  for (const Command* command : commands) {
    if (context.reply.overflowed()) return;
    if (command == nullptr) {
      context.reply.Null();
    } else {
      AddCommandInfo(*command, context.reply);
    }
  }
}

void CommandDocs(const LocalContext& context) {
  std::vector<const Command*> commands;
  for (const Command* command : NamedCommands(context.arguments)) {
    if (command != nullptr &&
        std::ranges::find(commands, command) == commands.end()) {
      commands.push_back(command);
    }
  }
  context.reply.Map(commands.size());
  for (const Command* command : commands)
    AddCommandDocs(*command, context.reply);
}

}  // namespace

absl::Span<const Command> CommandSubcommands() {
  static constexpr std::array<Command, 3> kRows = {{
      {.name = "count", .arity = 2, .local = CommandCount},
      {.name = "info", .arity = -2, .local = CommandInfo},
      {.name = "docs", .arity = -2, .local = CommandDocs},
  }};
  return kRows;
}

void DescribeCommands(const LocalContext& context) {
  if (context.arguments.size() == 1) return CommandInfo(context);
  RunSubcommand(CommandSubcommands(), context);
}

}  // namespace kv739::redis
