// Keys and values, packed one behind the other into memory of a fixed size.
// When that is full the oldest go. A key costs about 30 bytes beside itself and
// its value, and no allocation.
//
// Not thread-safe.
#ifndef KV739_KV_STORE_VALUE_RING_H_
#define KV739_KV_STORE_VALUE_RING_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "kv/store/deleted_ranges.h"
#include "kv/store/engine.h"

namespace kv739::kv {

class ValueRing {
 public:
  // Of key and value. Finding a larger one in a file costs little beside
  // copying it. A full page of a collection fits, with its long key.
  static constexpr size_t kMaxEntryBytes = 2560;

  // Takes the memory only as it is filled. Where there is none to be had, it
  // keeps nothing.
  explicit ValueRing(uint32_t bytes);
  ~ValueRing();
  ValueRing(const ValueRing&) = delete;
  ValueRing& operator=(const ValueRing&) = delete;

  // Valid until the next change.
  std::optional<absl::string_view> Find(const HashedKey& key);
  // The key has this value afterwards, or none.
  void Put(const HashedKey& key, absl::string_view value);
  void Erase(uint64_t hash) { places_.erase(static_cast<uint32_t>(hash)); }
  // Erases the entries that `ranges` covers, in constant time. `ranges` has all
  // deletions since the last Clear(), and `stamp` is that of the newest.
  void Erase(std::shared_ptr<const DeletedRanges> ranges, DeletionStamp stamp);
  void Clear() { places_.clear(); }

  // The two cache misses of a Find() or Put(), for who has many keys.
  void PrefetchPlace(uint64_t hash) const {
    places_.prefetch(static_cast<uint32_t>(hash));
  }
  void PrefetchEntry(uint64_t hash) const;

 private:
  // Key and value follow.
  struct [[gnu::packed]] Header {
    uint32_t hash;
    DeletionStamp stamp;  // no deletion up to this one covers the entry
    uint16_t room;        // up to the next header
    uint16_t key_size;
    uint16_t value_size;
  };
  struct Unchanged {
    size_t operator()(uint32_t hash) const { return hash; }
  };

  Header HeaderAt(uint32_t place) const;
  absl::string_view KeyAt(uint32_t place) const;
  // Where `size` bytes are free, once old entries have gone.
  uint32_t MakeRoom(uint32_t size);
  // Unless a newer entry has its hash.
  void Drop(uint32_t place);

  char* memory_ = nullptr;
  uint32_t size_ = 0;
  // Entries lie in [0, next_), and those of the round before in
  // [oldest_, old_end_).
  uint32_t next_ = 0;
  uint32_t oldest_ = 0;
  uint32_t old_end_ = 0;
  // By the lower half of the hash. Of two keys that share it, one is kept.
  absl::flat_hash_map<uint32_t, uint32_t, Unchanged> places_;
  std::shared_ptr<const DeletedRanges> deleted_;  // null while stamp_ is 0
  DeletionStamp stamp_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_VALUE_RING_H_
