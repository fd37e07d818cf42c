// The four ways to say when a key expires. The cluster stores times to live, so
// dates are converted by this server's clock.
#ifndef KV739_SERVER_REDIS_COMMANDS_EXPIRY_TIME_H_
#define KV739_SERVER_REDIS_COMMANDS_EXPIRY_TIME_H_

#include <cstddef>
#include <cstdint>
#include <optional>

#include "kv/base/types.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

struct TimeFormat {
  int64_t unit_ms = 1;
  bool is_date = false;
  bool operator==(const TimeFormat&) const = default;
};
inline constexpr TimeFormat kSeconds = {1000, false};
inline constexpr TimeFormat kMilliseconds = {1, false};
inline constexpr TimeFormat kDateInSeconds = {1000, true};
inline constexpr TimeFormat kDateInMilliseconds = {1, true};

// The time to live that argument `n` gives; 0 if the time has passed. None
// after replying with an error, as for one above kv::kMaxTtl.
std::optional<kv::Millis> ReadExpiryTime(const KeyContext& context, size_t n,
                                         TimeFormat format,
                                         bool must_be_positive);

// Deletes the key if `ttl_ms` is 0.
void ExpireKey(Workspace& keys, absl::string_view key, kv::Millis ttl_ms);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_EXPIRY_TIME_H_
