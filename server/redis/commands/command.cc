#include "server/redis/commands/command.h"

#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace kv739::redis {
namespace {

constexpr Command kTransactionCommands[] = {
    {"multi", 1, Command::kTransaction},
    {"exec", 1, Command::kTransaction},
    {"discard", 1, Command::kTransaction},
    {"watch", -2, Command::kTransaction | Command::kRead, kAllKeys},
    {"unwatch", 1, Command::kTransaction},
};

constexpr size_t kMaxCommandNameBytes = 32;
constexpr absl::string_view kSeeGuide =
    "; see the list of commands in kv739's guide docs/guides/redis.md";

}  // namespace

absl::Span<const Command* const> AllCommands() {
  static const auto* const commands = [] {
    auto* all = new std::vector<const Command*>;
    const auto add = [all](absl::Span<const Command> family,
                           uint16_t flags = 0) {
      for (Command row : family) {
        row.flags |= flags;
        all->push_back(new Command(row));
      }
    };
    for (const auto family :
         {StringCommands(), CounterCommands(), KeyCommands()})
      add(family);
    for (const auto family :
         {HashCommands(), ListCommands(), BlockingListCommands(), SetCommands(),
          SortedSetCommands(), SortedRangeCommands(), StreamCommands(),
          ConsumerGroupCommands(), StreamAdminCommands(),
          HyperLogLogCommands()}) {
      add(family, Command::kOnCollections);
    }
    for (const auto family :
         {CombiningCommands(), BitCommands(), BitfieldCommands(),
          MessageCommands(), EvalCommands(), ScriptCommands(),
          ConnectionCommands(), ServerCommands(), DatabaseCommands(),
          absl::MakeConstSpan(kTransactionCommands)}) {
      add(family);
    }
    return all;
  }();
  return *commands;
}

const Command* FindCommand(absl::string_view name) {
  static const auto* const by_name = [] {
    auto* all = new absl::flat_hash_map<absl::string_view, const Command*>;
    for (const Command* command : AllCommands())
      (*all)[command->name] = command;
    return all;
  }();
  if (name.size() > kMaxCommandNameBytes) return nullptr;
  const auto found = by_name->find(absl::AsciiStrToLower(name));
  return found == by_name->end() ? nullptr : found->second;
}

std::string WrongArity(absl::string_view name) {
  return absl::StrCat("ERR wrong number of arguments for '", name, "' command");
}

std::string UnknownCommand(const Arguments& arguments) {
  return absl::StrCat("ERR unknown command '", Excerpt(arguments[0]), "'",
                      kSeeGuide);
}

std::string UnknownSubcommand(const Arguments& arguments) {
  return absl::StrCat("ERR unknown subcommand '", Excerpt(arguments[1]), "'",
                      kSeeGuide);
}

}  // namespace kv739::redis
