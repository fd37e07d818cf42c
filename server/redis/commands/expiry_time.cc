#include "server/redis/commands/expiry_time.h"

#include "absl/strings/str_cat.h"

namespace kv739::redis {

std::optional<kv::Millis> ReadExpiryTime(const KeyContext& context, size_t n,
                                         TimeFormat format,
                                         bool must_be_positive) {
  int64_t number = 0;
  if (!context.ReadInteger(n, &number)) return std::nullopt;
  const int64_t now = context.now_ms();
  int64_t date = 0;
  if ((must_be_positive && number <= 0) ||
      __builtin_mul_overflow(number, format.unit_ms, &date) ||
      __builtin_add_overflow(date, format.is_date ? 0 : now, &date)) {
    context.reply().Error(absl::StrCat("ERR invalid expire time in '",
                                       context.name(), "' command"));
    return std::nullopt;
  }
  if (date > now + int64_t{kv::kMaxTtl}) {
    context.reply().Error(
        absl::StrCat("ERR invalid expire time in '", context.name(),
                     "' command; the limit is 10 years from now"));
    return std::nullopt;
  }
  return date <= now ? 0 : date - now;
}

void ExpireKey(Workspace& keys, absl::string_view key, kv::Millis ttl_ms) {
  ttl_ms == 0 ? keys.Delete(key) : keys.SetTtl(key, ttl_ms);
}

}  // namespace kv739::redis
