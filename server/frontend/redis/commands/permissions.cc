#include "server/frontend/redis/commands/permissions.h"

namespace kv739::redis {

std::string CheckKeyPermissions(const Backend& backend,
                                const Identity& identity,
                                const Command& command, Database database,
                                const Arguments& arguments) {
  const Command::KeyPositions& keys = command.keys;
  if (keys.first == 0 || !command.Has(Command::kRead | Command::kWrite)) {
    return "";
  }
  const int last = keys.last < 0
                       ? static_cast<int>(arguments.size()) + keys.last
                       : keys.last;
  for (int n = keys.first; n <= last; n += keys.step) {
    std::string error =
        CheckPermission(backend, identity, StoredKey(database, arguments[n]),
                        command.Has(Command::kWrite));
    if (!error.empty()) return error;
  }
  return "";
}

}  // namespace kv739::redis
