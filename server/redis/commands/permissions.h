// Whether a caller may run a command on its keys, directly or from a script.
#ifndef KV739_SERVER_REDIS_COMMANDS_PERMISSIONS_H_
#define KV739_SERVER_REDIS_COMMANDS_PERMISSIONS_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "kv/request/redis_key_names.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

// The error, or empty. The number of arguments has been checked. `check` is
// CheckPermission() for the caller.
std::string CheckKeyPermissions(
    const Command& command, Database database, const Arguments& arguments,
    absl::FunctionRef<std::string(absl::string_view, bool)> check);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_PERMISSIONS_H_
