#include "server/redis/commands/permissions.h"

namespace kv739::redis {

std::string CheckKeyPermissions(
    const Command& command, Database database, const Arguments& arguments,
    absl::FunctionRef<std::string(absl::string_view, bool)> check) {
  std::string error;
  if (!command.Has(Command::kRead | Command::kWrite)) return error;
  command.ForEachKey(arguments.size(), [&](size_t n) {
    if (!error.empty()) return;
    error =
        check(StoredKey(database, arguments[n]), command.Has(Command::kWrite));
  });
  return error;
}

}  // namespace kv739::redis
