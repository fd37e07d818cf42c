// How the keys of Redis databases map to stored keys. Database 0 is the stored
// keys as they are, except those with a reserved prefix: the byte 0xff, then
// the number of another database, or 0 for scripts. This is a stored format.
#ifndef KV739_KV_REQUEST_REDIS_KEY_NAMES_H_
#define KV739_KV_REQUEST_REDIS_KEY_NAMES_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"

namespace kv739::redis {

using Database = uint8_t;
inline constexpr Database kDatabases = 16;

inline constexpr char kReservedByte = '\xff';
inline constexpr absl::string_view kScriptPrefix{"\xff\0", 2};
inline constexpr uint32_t kPrefixBytes = 2;
inline constexpr uint32_t kMaxNameBytes = kv::kMaxLongKeyBytes - kPrefixBytes;

inline bool IsReserved(absl::string_view stored) {
  return stored.size() >= 2 && stored[0] == kReservedByte &&
         static_cast<uint8_t>(stored[1]) < kDatabases;
}

// What the stored keys of a database start with.
inline std::string PrefixOf(Database database) {
  if (database == 0) return "";
  return {kReservedByte, static_cast<char>(database)};
}

// Of the longest stored key in the database of `stored` that a client can name.
inline size_t MaxStoredBytes(absl::string_view stored) {
  return kMaxNameBytes + (IsReserved(stored) ? kPrefixBytes : 0);
}

inline std::string StoredKey(Database database, absl::string_view key) {
  return PrefixOf(database).append(key.data(), key.size());
}

}  // namespace kv739::redis

#endif  // KV739_KV_REQUEST_REDIS_KEY_NAMES_H_
