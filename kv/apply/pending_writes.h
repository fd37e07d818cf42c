// What the batch under way has read and written so far: the second write of a
// key in one batch sees the first. One record per key reaches the engine.
// Not thread-safe.
#ifndef KV739_KV_APPLY_PENDING_WRITES_H_
#define KV739_KV_APPLY_PENDING_WRITES_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/format/stored_value.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

class PendingWrites {
 public:
  // A key as the batch has left it so far; Read() it first, unless it is only
  // set or removed.
  class Item {
   public:
    bool found() const { return found_; }
    Version version() const { return value_.version; }
    absl::string_view value() const { return value_.bytes; }
    const StoredValue& stored() const { return value_; }
    Slot slot() const { return slot_; }  // of the key
    absl::string_view key() const { return key_; }

    // What comes before the batch matters to the command: see ReadTogether().
    void Want() { wanted_ = true; }

    // The bytes must live until Clear().
    void Set(const StoredValue& value) {
      known_ = found_ = changed_ = true;
      value_ = value;
    }
    // Takes `bytes` in the place of those of `value`.
    void SetOwned(StoredValue value, std::string bytes) {
      made_ = std::move(bytes);
      value.bytes = made_;
      Set(value);
    }
    void Remove() {
      found_ = false;
      known_ = changed_ = true;
      Release();
    }
    // Frees a large value that is unchanged. It must then be read again.
    void Unload();
    // After a put, whose value is in its command: frees what it has replaced.
    void ReleaseReplaced() { borrowed_.Release(); }
    // After Spill(), the bytes of the value may be sealed in this record, until
    // Unseal() or Read(). Otherwise null.
    const BufferRecord* sealed() const;
    bool Unseal();  // false if the value was not sealed

   private:
    friend class PendingWrites;
    HashedKey data_key() const { return {data_key_, hash_}; }
    bool IsToBeRead() const { return wanted_ && !known_; }
    void Reset();
    void Release();
    // What borrowed_ holds now is the record. False when it is none.
    bool Decode();
    // A record that is none is found again, and told, by Read().
    void Take(const KeyRead& read);

    std::string data_key_;   // the engine's
    uint64_t hash_ = 0;      // of it
    absl::string_view key_;  // its end
    Slot slot_ = 0;
    bool wanted_ = false;
    bool known_ = false;  // by reading or by what the batch has made of it
    bool found_ = false;
    bool changed_ = false;
    bool read_ = false;  // size_before_ is known
    std::optional<uint32_t> size_before_;
    StoredValue value_;       // into a command, into borrowed_ or made_
    PinnableValue borrowed_;  // the record as the engine has it
    std::string made_;        // a new value that no command holds
  };

  explicit PendingWrites(raft::GroupId group) : group_(group) {}

  // Before the first key is named: that of the cluster.
  void FindSlotsBy(SlotFunction function) { function_ = function; }
  // The item of a key, the same one for all writes of the batch to it. It lives
  // until Clear().
  Item* Name(absl::string_view key);
  // Reads what was named since, is wanted and not known, as far as that is
  // cheaper together; Read() does the rest, and says what is wrong.
  void ReadTogether(const Engine& engine);
  // False if the item is not known, and `engine` is null or needs the disk.
  static bool ReadCached(const Engine* engine, Item* item);
  // The same for up to kMaxReadTogether items, whose cache misses overlap.
  static void ReadCached(const Engine& engine, absl::Span<Item* const> items);
  // Reads the item unless it is known. DATA_LOSS for a record that is none.
  absl::Status Read(const Engine& engine, Item* item);
  // For an entry that needs many values at once; see Batch::Spill().
  void Spill(Batch* batch, Item* item);
  // Adds the records of all keys that were changed, in the order in which
  // they were first named. It frees their values, so only Clear() may follow.
  void WriteTo(Batch* batch);
  void Clear();
  // The sizes of the values that Read() has provided since Clear().
  size_t read_bytes() const { return read_bytes_; }
  template <typename Visit>
  void ForEachChanged(Visit visit) const {
    for (size_t n = 0; n < used_; ++n) {
      if (items_[n].changed_) visit(items_[n]);
    }
  }
  // The size of the item's value before this batch; none if it had no value.
  // Reads the engine unless the item was read.
  static absl::StatusOr<std::optional<size_t>> SizeBefore(const Engine& engine,
                                                          const Item& item);
  // So many keys may come: saves growing by and by.
  void Expect(size_t keys) { by_key_.reserve(keys); }

 private:
  // Memory of items is kept for later batches up to this many.
  static constexpr size_t kItemsKept = 1024;

  struct Hash {
    using is_transparent = void;
    size_t operator()(const Item* item) const { return item->hash_; }
    size_t operator()(const HashedKey& key) const { return key.hash; }
  };
  struct Equal {
    using is_transparent = void;
    bool operator()(const Item* a, const HashedKey& b) const {
      return a->hash_ == b.hash && a->data_key_ == b.bytes;
    }
    bool operator()(const Item* a, const Item* b) const {
      return (*this)(a, b->data_key());
    }
  };

  const raft::GroupId group_;
  SlotFunction function_ = SlotFunction::kHash;
  std::deque<Item> items_;  // stays in place as it grows
  size_t used_ = 0;         // of items_
  size_t looked_at_ = 0;    // of those, by ReadTogether()
  size_t read_bytes_ = 0;
  bool spilled_ = false;  // some item may be sealed
  absl::flat_hash_set<Item*, Hash, Equal> by_key_;
  std::string key_buffer_;
  std::string header_buffer_;
  std::vector<KeyRead> reads_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_APPLY_PENDING_WRITES_H_
