// Whether a caller may run a command on its keys, directly or from a script.
#ifndef KV739_SERVER_FRONTEND_REDIS_COMMANDS_PERMISSIONS_H_
#define KV739_SERVER_FRONTEND_REDIS_COMMANDS_PERMISSIONS_H_

#include <string>

#include "kv/request/redis_key_names.h"
#include "server/frontend/redis/commands/command.h"
#include "server/frontend/redis/engine/backend.h"

namespace kv739::redis {

// The error, or empty. The number of arguments has been checked. Any thread.
std::string CheckKeyPermissions(const Backend& backend,
                                const Identity& identity,
                                const Command& command, Database database,
                                const Arguments& arguments);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_COMMANDS_PERMISSIONS_H_
