// What the blocking commands on lists use of the others.
#ifndef KV739_SERVER_REDIS_COMMANDS_LIST_COMMANDS_H_
#define KV739_SERVER_REDIS_COMMANDS_LIST_COMMANDS_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/redis/commands/collection_commands.h"

namespace kv739::redis {

enum class Side : char { kLeft = 'l', kRight = 'r' };

bool ReadSide(const KeyContext& c, size_t n, Side* side);
void PushElement(Collection& list, Side side, std::string element);
std::string PopElement(Collection& list, Side side);  // it has one

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_LIST_COMMANDS_H_
