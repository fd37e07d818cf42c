// How the keys of Redis databases map to stored keys. Database 0 is the stored
// keys as they are, except those with a reserved prefix: the cluster's stem,
// then the number of another database, or 0 for scripts. This is a stored
// format.
#ifndef KV739_KV_REQUEST_REDIS_KEY_NAMES_H_
#define KV739_KV_REQUEST_REDIS_KEY_NAMES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "kv/base/page_key.h"
#include "kv/base/types.h"

namespace kv739::redis {

inline constexpr uint8_t kDatabases = 16;
inline constexpr uint32_t kMaxNameBytes = 4096;

constexpr absl::string_view StemOf(kv::RedisPrefix prefix) {
  return prefix == kv::RedisPrefix::kShort
             ? absl::string_view("\xff", 1)
             : absl::string_view("\xff\0kv739:db", 10);
}
static_assert(kv::kMaxLongKeyBytes ==
              StemOf(kv::RedisPrefix::kLong).size() + 1 + kMaxNameBytes);

// `number` may be kDatabases, for the end of the reserved keys.
inline std::string ReservedPrefix(kv::RedisPrefix prefix, uint8_t number) {
  return std::string(StemOf(prefix)) + static_cast<char>(number);
}

// The number in the key's reserved prefix, or kDatabases if it has none.
inline uint8_t ReservedNumber(kv::RedisPrefix prefix,
                              absl::string_view stored) {
  const absl::string_view stem = StemOf(prefix);
  if (stored.size() <= stem.size() || !absl::StartsWith(stored, stem))
    return kDatabases;
  return std::min(static_cast<uint8_t>(stored[stem.size()]), kDatabases);
}

inline bool IsReserved(kv::RedisPrefix prefix, absl::string_view stored) {
  return ReservedNumber(prefix, stored) < kDatabases;
}

// A database of a cluster.
struct Database {
  uint8_t number = 0;
  kv::RedisPrefix prefix = kv::RedisPrefix::kLong;

  // The byte that stands for it between processes.
  uint8_t Encode() const {
    return number + kDatabases * static_cast<uint8_t>(prefix);
  }
  static std::optional<Database> Decode(uint8_t byte) {
    if (byte >= 2 * kDatabases) return std::nullopt;
    return Database{static_cast<uint8_t>(byte % kDatabases),
                    static_cast<kv::RedisPrefix>(byte / kDatabases)};
  }

  // Whether a key with this name would be another database's, or a page.
  bool Reserves(absl::string_view name) const {
    return number == 0 && !name.empty() && name[0] == '\xff' &&
           (IsReserved(prefix, name) ||
            absl::StartsWith(name, kv::kPagePrefix));
  }
  bool operator==(const Database&) const = default;
};

// What the stored keys of a database start with.
inline std::string PrefixOf(Database database) {
  if (database.number == 0) return "";
  return ReservedPrefix(database.prefix, database.number);
}

// Of the longest stored key in the database of `stored` that a client can name,
// in any cluster.
inline size_t MaxStoredBytes(absl::string_view stored) {
  for (const auto prefix : {kv::RedisPrefix::kLong, kv::RedisPrefix::kShort}) {
    if (IsReserved(prefix, stored))
      return StemOf(prefix).size() + 1 + kMaxNameBytes;
  }
  return kMaxNameBytes;
}

inline std::string StoredKey(Database database, absl::string_view key) {
  return PrefixOf(database).append(key.data(), key.size());
}

}  // namespace kv739::redis

#endif  // KV739_KV_REQUEST_REDIS_KEY_NAMES_H_
