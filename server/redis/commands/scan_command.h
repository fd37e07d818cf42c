// SCAN. Its cursor is below 2^53 and works at every server: the low 12 bits are
// the next slot. If a call ends inside a very large slot, the other bits are a
// hash of the next key. A server that has not remembered that key searches the
// slot for it, and begins the slot again if the key is gone.
#ifndef KV739_SERVER_REDIS_COMMANDS_SCAN_COMMAND_H_
#define KV739_SERVER_REDIS_COMMANDS_SCAN_COMMAND_H_

#include "server/redis/commands/command.h"

namespace kv739::redis {

void ScanCommand(ClusterContext context);

// KEYS or SCAN in a script: the stored keys, corrected by the writes that its
// batch has yet to commit. Returns the encoded reply.
std::string ListKeysInScript(KeyContext& eval, const Arguments& arguments);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SCAN_COMMAND_H_
