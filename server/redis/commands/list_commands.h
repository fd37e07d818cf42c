// What the blocking commands on lists use of the others, and how a listener
// settles the elements that they hold.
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

// A handler without a row. The arguments are "", the stored key of a list, and
// for each held element its order, and "1" to push it back or else "0".
void SettleHeldElements(KeyContext& c);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_LIST_COMMANDS_H_
