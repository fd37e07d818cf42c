// The elements that blocking pops have taken from a list or a sorted set, and
// that their clients have yet to receive (docs/internals/collections.md).
#ifndef KV739_SERVER_REDIS_COMMANDS_HELD_ELEMENTS_H_
#define KV739_SERVER_REDIS_COMMANDS_HELD_ELEMENTS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/redis/commands/collection_commands.h"

namespace kv739::redis {

// Where an element was popped. The values are stored.
enum class Origin : char { kLeft = 'l', kRight = 'r', kSorted = 'z' };

// Removes elements from a collection that is not empty, and replies. It returns
// them; a sorted set's member follows the 8 bytes of its score.
using Pop = absl::FunctionRef<std::vector<std::string>(size_t n, Collection&)>;
// Pops from the first of the keys in the arguments [first, end) that has
// elements, or awaits them. A blocking command holds what it has popped.
void PopFromAny(KeyContext& c, size_t first, size_t end, Origin origin,
                Pop pop);

// The arguments of LMPOP and ZMPOP, and with a timeout in front of their
// blocking forms.
struct MultiPop {
  bool Read(const KeyContext& c, const char* front, const char* back);

  size_t first = 0;
  size_t end = 0;  // of the keys
  bool from_back = false;
  int64_t count = 1;
};

// A handler without a row. The arguments are "", a stored key, and for each of
// its held elements the order, and "1" to put it back or else "0".
void SettleHeldElements(KeyContext& c);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_HELD_ELEMENTS_H_
