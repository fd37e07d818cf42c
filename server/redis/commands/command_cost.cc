#include "server/redis/commands/command_cost.h"

#include <algorithm>
#include <vector>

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

constexpr size_t kFirstDeclaredKey = 3;

// No caller may spend the balance of a namespace that it cannot use.
std::string KeyIfGranted(const Identity& identity, std::string key,
                         bool writes) {
  if (!IsGranted(identity, key, writes)) key.clear();
  return key;
}

uint64_t DeclaredKeyCount(const Command& script, const Arguments& arguments) {
  if (!script.TakesArguments(arguments.size()) ||
      !CheckScriptKeyCount(arguments).empty()) {
    return 0;
  }
  return ParseInteger(arguments[2]).value_or(0);
}

// A script may use keys that it does not declare, and declare keys that it may
// not use. So without a usable key, the caller's only writable prefix pays.
std::string PayingKeyOfScript(const Command& script, const Arguments& arguments,
                              const Identity& identity, Database database) {
  std::vector<absl::string_view> writable;
  if (const server::Caller& caller = identity.sender.requester.caller) {
    for (const Grant& grant : caller->grants) {
      if (grant.role >= Role::kWriter) writable.emplace_back(grant.prefix);
    }
  }
  const bool writes = script.Has(Command::kWrite) && !writable.empty();
  const uint64_t count = DeclaredKeyCount(script, arguments);
  for (size_t n = 0; n < count; ++n) {
    std::string key = StoredKey(database, arguments[kFirstDeclaredKey + n]);
    if (IsGranted(identity, key, writes)) return key;
  }
  if (writable.size() == 1 && !writable.front().empty()) {
    return std::string(writable.front());
  }
  return KeyIfGranted(identity, PrefixOf(database), writes);
}

}  // namespace

CommandCost CostOf(const Command& command, const Arguments& arguments,
                   const Identity& identity, Database database) {
  const absl::string_view name = command.name;
  const size_t size = arguments.size();
  size_t first = size;  // for KEYS and SCAN, their pattern
  uint64_t keys = 0;
  const bool is_script = command.Has(Command::kScript | Command::kScriptBySha);
  if (is_script) {
    keys = DeclaredKeyCount(command, arguments);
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
  if (is_script) {
    cost.key = PayingKeyOfScript(command, arguments, identity, database);
  } else {
    cost.key = KeyIfGranted(identity,
                            first < size ? StoredKey(database, arguments[first])
                                         : PrefixOf(database),
                            command.Has(Command::kWrite));
  }
  for (size_t n = 1; n < size; ++n) cost.usage.bytes += arguments[n].size();
  return cost;
}

bool MayKeepLock(const Command& command, const Arguments& arguments) {
  if (command.Has(Command::kScript | Command::kScriptBySha)) {
    const uint64_t keys = DeclaredKeyCount(command, arguments);
    return command.Has(Command::kWrite) && (keys == 1 || keys == 2);
  }
  const absl::string_view name = command.name;
  if (name == "set") {
    constexpr size_t kFirstOption = 3;
    for (size_t n = kFirstOption; n < arguments.size(); ++n) {
      if (absl::EqualsIgnoreCase(arguments[n], "xx")) return true;
    }
  }
  return name == "getex" || command.Has(Command::kRenews);
}

}  // namespace kv739::redis
