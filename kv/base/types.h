// Words that keys, slots and versions are spoken of in. Values, no threads.
#ifndef KV739_KV_TYPES_H_
#define KV739_KV_TYPES_H_

#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"
#include "raft/types.h"

namespace kv739::kv {

// One of kSlotCount equal parts of the 64-bit hash ring; what moves between
// groups is slots.
using Slot = uint16_t;
inline constexpr int kSlotBits = 12;
inline constexpr uint32_t kSlotCount = 1u << kSlotBits;

// How the slot of a key is found; for ever the same in a cluster. The numbers
// are on disk and on the wire.
enum class SlotFunction : uint8_t {
  // A hash of the key, as in all clusters of the first release.
  kHash = 0,
  // As Redis Cluster has it: keys with the same {tag} are in one slot, and each
  // slot is four neighbouring ones of its 16384.
  kTag = 1,
  kLast = kTag,
};
Slot SlotOf(SlotFunction function, absl::string_view key);

// XXH3_64(key) >> 52.
Slot HashSlotOf(absl::string_view key);
// Of CRC16/XMODEM the upper 12 of the lower 14 bits. What is counted is the
// key, or what stands in it between the first { and the next }, unless that is
// nothing.
Slot TagSlotOf(absl::string_view key);

// What the stored keys of Redis's databases 1 to 15 begin with
// (kv/request/redis_key_names.h). The numbers are on disk and on the wire.
enum class RedisPrefix : uint8_t {
  kShort = 0,  // two bytes, as before feature level 15
  kLong = 1,   // too long to occur by chance
  kLast = kLong,
};

// What this program knows, see ClusterMap::feature_level.
inline constexpr uint32_t kFeatureLevel = 16;
// The previous release, which is the oldest that works beside this one.
inline constexpr uint32_t kOldestLevel = 15;
inline constexpr char kOldestRelease[] = "0.7.0";

// What the bytes of a value mean. The numbers are on disk and on the wire.
enum class ValueType : uint8_t {
  kBytes = 0,
  kHash = 1,  // see kv/request/hash_value.h
  // Roots of collections; see kv/collection/collection.h.
  kLargeHash = 2,
  kList = 3,
  kSet = 4,
  kSortedSet = 5,
  kStream = 6,
  kLast = kStream,
};
constexpr bool IsCollection(ValueType type) { return type > ValueType::kHash; }
// As Redis's TYPE names it.
constexpr const char* NameOf(ValueType type) {
  constexpr const char* kNames[] = {"string", "hash", "hash",  "list",
                                    "set",    "zset", "stream"};
  return kNames[static_cast<size_t>(type)];
}

// Stamp of a write: hybrid logical clock, milliseconds since 1970 in the
// upper 48 bits and a counter in the lower 16. Rises with every write of a
// group. 0: no version, "not there".
using Version = uint64_t;
inline constexpr int kVersionCounterBits = 16;

// A duration, or a time on the clock of a group or a slot, in milliseconds.
// These clocks are not dates (docs/internals/data_model.md).
using Millis = uint64_t;
inline constexpr Millis kMaxTtl = Millis{3653} * 24 * 3600 * 1000;  // 10 years

// A client's identity in one group: given by the group when it is opened,
// never given twice. 0: none, the write is not protected against repetition.
using SessionId = uint64_t;
// Number of a write within its session, from 1.
using Sequence = uint64_t;
// A hash of an authenticated caller's name and roles. 0: not authenticated.
using SessionOwner = uint64_t;

// In a larger cluster, servers do not all connect to each other.
inline constexpr size_t kMostServersOfFullMesh = 15;

// Defaults of the limits; the settings may lower them. That of values is also
// a rule of the replicas, which refuse to let an append pass it.
inline constexpr uint32_t kMaxKeyBytes = 256;
inline constexpr uint32_t kMaxValueBytes = 1'024'000;
// Of a long key: 4,096 bytes and the prefix of a Redis database.
inline constexpr uint32_t kMaxLongKeyBytes = 4107;
// From this size on, a value is shared instead of copied where that is
// possible, and smaller requests and results may overtake it.
inline constexpr uint32_t kLargeValueBytes = 8 << 10;

}  // namespace kv739::kv

#endif  // KV739_KV_TYPES_H_
