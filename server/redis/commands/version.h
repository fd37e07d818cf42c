// The version of Redis that HELLO and INFO report. Clients choose their
// commands by it, so it must not be later than what is implemented.
#ifndef KV739_SERVER_REDIS_COMMANDS_VERSION_H_
#define KV739_SERVER_REDIS_COMMANDS_VERSION_H_

#include "absl/strings/string_view.h"

namespace kv739::redis {

inline constexpr absl::string_view kRedisVersion = "7.0.0";
inline constexpr int kRedisVersionNumber = 0x070000;

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_VERSION_H_
