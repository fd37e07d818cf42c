#include "server/redis/commands/command_cost.h"

#include <algorithm>

#include "absl/strings/match.h"

namespace kv739::redis {
namespace {

// Or the number of arguments, if `word` is not among them.
size_t PositionAfterWord(const Arguments& arguments, absl::string_view word) {
  size_t next = 2;
  while (next < arguments.size() &&
         !absl::EqualsIgnoreCase(arguments[next - 1], word)) {
    ++next;
  }
  return next;
}

}  // namespace

CommandCost CostOf(const Command& command, const Arguments& arguments) {
  const absl::string_view name = command.name;
  const size_t size = arguments.size();
  size_t first = size;
  uint64_t keys = 0;
  if (command.Has(Command::kScript | Command::kScriptBySha)) {
    if (command.TakesArguments(size) &&
        CheckScriptKeyCount(arguments).empty()) {
      keys = ParseInteger(arguments[2]).value_or(0);
    }
    if (keys > 0) first = 3;
  } else if (name == "xread" || name == "xreadgroup") {
    first = PositionAfterWord(arguments, "streams");
    keys = (size - std::min(first, size)) / 2;
  } else if (ListsKeys(command)) {
    first = name == "keys" ? 1 : PositionAfterWord(arguments, "match");
  } else {
    command.ForEachKey(size, [&](size_t position) {
      if (keys++ == 0) first = position;
    });
  }
  CommandCost cost{.usage = {std::max<uint64_t>(keys, 1)}};
  if (first < size) cost.first_key = arguments[first];
  for (size_t n = 1; n < size; ++n) cost.usage.bytes += arguments[n].size();
  return cost;
}

}  // namespace kv739::redis
