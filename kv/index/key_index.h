// A group's index of its keys, or of those in sorted namespaces. It may have
// too many keys, never too few (docs/internals/namespaces.md).
//
// The changes of a batch end with Commit() or Rollback(). Not thread-safe.
#ifndef KV739_KV_INDEX_KEY_INDEX_H_
#define KV739_KV_INDEX_KEY_INDEX_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/base/key_prefix.h"
#include "kv/format/control.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/store/engine.h"

namespace kv739::kv {

struct SortedPrefix {
  std::string prefix;
  uint64_t since = 0;  // the epoch of the map that added it
  // Older keys from here on may be missing. None: the index is complete.
  std::optional<DataPosition> fill;

  static auto Fields(auto& self) {
    return std::tie(self.prefix, self.since, self.fill);
  }
};

// MetaRecord::kKeyIndex.
struct IndexState {
  uint64_t map_epoch = 0;
  // Sorted, and no two overlap. But while the empty prefix is being filled, the
  // complete ones from before follow it.
  std::vector<SortedPrefix> prefixes;
  uint64_t sweeps = 0;  // rises whenever slots are deleted
  // Keys of deleted slots may be left from this key on.
  std::optional<std::string> sweep_from;

  bool covers_all_keys() const {
    return !prefixes.empty() && prefixes.front().prefix.empty();
  }
  // Every key has a record with its expiry, and every record has a key.
  bool IsExact() const {
    return covers_all_keys() && !prefixes.front().fill && !sweep_from;
  }
  // The one that has the keys with this prefix, a complete one if possible.
  const SortedPrefix* Find(absl::string_view prefix) const;
  bool IsCompleteFor(absl::string_view prefix) const {
    const SortedPrefix* const sorted = Find(prefix);
    return sorted != nullptr && !sorted->fill;
  }

  static auto Fields(auto& self) {
    return std::tie(self.map_epoch, self.prefixes, self.sweeps,
                    self.sweep_from);
  }
};
std::optional<IndexState> DecodeIndexState(absl::string_view record);
absl::StatusOr<IndexState> ReadIndexState(const View& view,
                                          raft::GroupId group);

// The record's key; the key of the user follows kIndexKeyStart bytes.
std::string IndexKey(raft::GroupId group, absl::string_view key);
inline constexpr size_t kIndexKeyStart = 9;
// The same for an upper bound, where an empty one means none.
std::string IndexBound(raft::GroupId group, absl::string_view to);
// The key's expiry, if the index covers all keys. None: the record is corrupt.
std::optional<Millis> DecodeIndexRecord(absl::string_view record);

class KeyIndex {
 public:
  KeyIndex(raft::GroupId group, Batch* batch) : group_(group), batch_(batch) {}

  void Restore(IndexState state) { state_ = std::move(state); }
  void WriteTo() const;
  void Commit() { before_.reset(); }
  void Rollback();

  const IndexState& state() const { return state_; }

  // For every key that is written or deleted. `old` is the value before, or
  // none if the command need not read it.
  void Set(absl::string_view key, const StoredValue& value,
           const StoredValue& old = {}) {
    if (!state_.prefixes.empty()) SetIfCovered(key, value, old);
  }
  // The values of some slots were deleted as a range.
  void NoteDeletedSlots();

  // False if the entry is malformed.
  bool Apply(const SetSortedPrefixes& entry);
  // These only record the progress; the caller has Set() the keys.
  void Advance(const FillIndex& entry);
  void Advance(const SweepIndex& entry);

 private:
  void SetIfCovered(absl::string_view key, const StoredValue& value,
                    const StoredValue& old);
  void CoverAllKeys(uint64_t map_epoch);
  IndexState& Change();

  const raft::GroupId group_;
  Batch* const batch_;
  IndexState state_;
  std::optional<IndexState> before_;  // if this batch has changed the state
  std::string key_ = IndexKey(group_, "");
};

}  // namespace kv739::kv

#endif  // KV739_KV_INDEX_KEY_INDEX_H_
