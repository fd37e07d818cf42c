// A group's index of the keys in sorted namespaces. It may have too many keys,
// never too few: the value decides (docs/internals/namespaces.md).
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
  std::vector<SortedPrefix> prefixes;  // sorted; no two overlap
  uint64_t sweeps = 0;                 // rises whenever slots are deleted
  // Keys of deleted slots may be left from this key on.
  std::optional<std::string> sweep_from;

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

class KeyIndex {
 public:
  KeyIndex(raft::GroupId group, Batch* batch) : group_(group), batch_(batch) {}

  void Restore(IndexState state) { state_ = std::move(state); }
  void WriteTo() const;
  void Commit() { before_.reset(); }
  void Rollback();

  const IndexState& state() const { return state_; }

  // For every key that is written or deleted.
  void Set(absl::string_view key, bool exists) {
    if (!state_.prefixes.empty()) [[unlikely]] {
      SetIfSorted(key, exists);
    }
  }
  // The values of some slots were deleted as a range.
  void NoteDeletedSlots();

  // False if the entry is malformed.
  bool Apply(const SetSortedPrefixes& entry);
  // These only record the progress; the caller has Set() the keys.
  void Advance(const FillIndex& entry);
  void Advance(const SweepIndex& entry);

 private:
  void SetIfSorted(absl::string_view key, bool exists);
  IndexState& Change();

  const raft::GroupId group_;
  Batch* const batch_;
  IndexState state_;
  std::optional<IndexState> before_;  // if this batch has changed the state
  std::string key_ = IndexKey(group_, "");
};

}  // namespace kv739::kv

#endif  // KV739_KV_INDEX_KEY_INDEX_H_
