#include "server/frontend/redis/commands/permissions.h"

namespace kv739::redis {

std::string CheckKeyPermissions(const Backend& backend,
                                const Identity& identity,
                                const Command& command, Database database,
                                const Arguments& arguments) {
  std::string error;
  if (!command.Has(Command::kRead | Command::kWrite)) return error;
  command.ForEachKey(arguments.size(), [&](size_t n) {
    if (!error.empty()) return;
    error =
        CheckPermission(backend, identity, StoredKey(database, arguments[n]),
                        command.Has(Command::kWrite));
  });
  return error;
}

}  // namespace kv739::redis
