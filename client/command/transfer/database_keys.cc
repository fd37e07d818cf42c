#include "client/command/transfer/database_keys.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "kv/request/redis_key_names.h"

namespace kv739::command::transfer {

void DatabaseKeys::Add(absl::string_view key) {
  constexpr size_t kSha1HexBytes = 40;
  if (key.size() < 2 || key[0] != '\xff') return;
  has_long_ =
      has_long_ || kv739::redis::IsReserved(kv::RedisPrefix::kLong, key);
  const absl::string_view name = key.substr(2);
  const bool printable = std::ranges::all_of(name, absl::ascii_isprint);
  if (key[1] == '\0') {
    has_scripts_ = has_scripts_ || (printable && name.size() == kSha1HexBytes);
    return;
  }
  Counts& counts =
      kv739::redis::IsReserved(kv::RedisPrefix::kShort, key) ? within_ : above_;
  ++counts.keys;
  counts.printable += printable ? 1 : 0;
}

// Chance gives a sixteenth of the keys above. This asks for over a quarter.
bool DatabaseKeys::has_short_databases() const {
  return !has_long_ && (4 * within_.keys > above_.keys ||
                        4 * within_.printable > above_.printable);
}

void ShortenDatabasePrefix(std::string* key) {
  using kv739::redis::StemOf;
  if (!kv739::redis::IsReserved(kv::RedisPrefix::kLong, *key)) return;
  key->replace(0, StemOf(kv::RedisPrefix::kLong).size(),
               std::string(StemOf(kv::RedisPrefix::kShort)));
}

}  // namespace kv739::command::transfer
