#include "client/command/transfer/database_keys.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "kv/request/redis_key_names.h"

namespace kv739::command::transfer {

void DatabaseKeys::Add(const Record& record) {
  constexpr size_t kSha1HexBytes = 40;
  const absl::string_view key = record.key;
  if (key.size() < 2 || key[0] != '\xff') return;
  has_long_ = has_long_ || record.plain_key ||
              kv739::redis::IsReserved(kv::RedisPrefix::kLong, key);
  const absl::string_view name = key.substr(2);
  const bool printable = std::ranges::all_of(name, absl::ascii_isprint);
  if (key[1] == '\0') {
    has_scripts_ = has_scripts_ || (printable && name.size() == kSha1HexBytes);
    return;
  }
  const bool is_within = kv739::redis::IsReserved(kv::RedisPrefix::kShort, key);
  has_exported_ = has_exported_ || (is_within && record.exported);
  if (printable) ++(is_within ? within_ : above_);
}

// Chance gives a sixteenth of the keys above. This asks for over a quarter.
bool DatabaseKeys::has_short_databases() const {
  return !has_long_ && (has_exported_ || 4 * within_ > above_);
}

void ShortenDatabasePrefix(std::string* key) {
  using kv739::redis::StemOf;
  if (!kv739::redis::IsReserved(kv::RedisPrefix::kLong, *key)) return;
  key->replace(0, StemOf(kv::RedisPrefix::kLong).size(),
               std::string(StemOf(kv::RedisPrefix::kShort)));
}

}  // namespace kv739::command::transfer
