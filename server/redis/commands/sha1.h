// The name of a script.
#ifndef KV739_SERVER_REDIS_COMMANDS_SHA1_H_
#define KV739_SERVER_REDIS_COMMANDS_SHA1_H_

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::redis {

inline constexpr size_t kSha1HexBytes = 40;

// In lower case. Empty if OpenSSL is configured without SHA-1.
std::string Sha1Hex(absl::string_view bytes);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SHA1_H_
