// The additions of counters, in strings and in the fields of hashes.
#ifndef KV739_SERVER_REDIS_COMMANDS_ARITHMETIC_H_
#define KV739_SERVER_REDIS_COMMANDS_ARITHMETIC_H_

#include <cmath>
#include <cstdint>
#include <optional>
#include <string>

#include "server/redis/protocol/arguments.h"
#include "server/redis/protocol/reply.h"

namespace kv739::redis {

// Both return none after replying with an error.
inline std::optional<int64_t> AddIntegers(int64_t a, int64_t b, Reply& reply) {
  int64_t sum = 0;
  if (!__builtin_add_overflow(a, b, &sum)) return sum;
  reply.Error("ERR increment or decrement would overflow");
  return std::nullopt;
}

inline std::optional<std::string> AddFloats(long double a, long double b,
                                            Reply& reply) {
  if (std::isfinite(a + b)) return FormatFloat(a + b);
  reply.Error("ERR increment would produce NaN or Infinity");
  return std::nullopt;
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_ARITHMETIC_H_
