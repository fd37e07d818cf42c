#include "kv/index/index_search.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"

namespace kv739::kv {
namespace {

// For each key that an entry may name; in seeks, keys and KiB.
constexpr uint64_t kIndexSearchWork = 8;

bool EndsIndexStep(size_t keys, uint64_t work, size_t max_keys) {
  return keys >= max_keys || work >= kIndexSearchWork * max_keys;
}

}  // namespace

absl::StatusOr<FillIndex> FindKeysToIndex(const View& view, raft::GroupId group,
                                          const SortedPrefix& sorted,
                                          size_t max_keys) {
  FillIndex entry{sorted.prefix, sorted.since};
  const std::unique_ptr<Cursor> at = view.NewCursor(
      SlotBegin(group, 0), SlotBegin(group, kSlotCount), CacheUse::kLeave);
  at->Seek(SlotBegin(group, sorted.fill->slot) +
           std::max(sorted.fill->key, sorted.prefix));
  for (uint64_t work = 0; at->Valid(); ++work) {
    uint32_t slot = 0;
    absl::string_view key;
    if (!ParseDataKey(at->key(), &slot, &key)) return Damaged(group, "key");
    if (EndsIndexStep(entry.keys.size(), work, max_keys)) {
      entry.next = {static_cast<Slot>(slot), std::string(key)};
      return entry;
    }
    work += at->value().size() / 1024;
    if (absl::StartsWith(key, sorted.prefix)) {
      entry.keys.emplace_back(key);
      at->Next();
    } else {
      at->Seek(SlotBegin(group, key < sorted.prefix ? slot : slot + 1) +
               sorted.prefix);
    }
  }
  if (!at->status().ok()) return at->status();
  return entry;
}

absl::StatusOr<SweepIndex> FindKeysToSweep(
    const View& view, raft::GroupId group, const SlotTable& table,
    uint64_t sweep, absl::string_view from, size_t max_keys) {
  SweepIndex entry{sweep};
  const std::vector<bool> held = HeldSlots(table);
  const std::string begin = IndexKey(group, from);
  const std::unique_ptr<Cursor> at =
      view.NewCursor(begin, IndexBound(group, ""), CacheUse::kLeave);
  std::string data_key;
  std::string record;
  uint64_t work = 0;
  for (at->Seek(begin); at->Valid(); at->Next(), ++work) {
    const absl::string_view key = at->key().substr(kIndexKeyStart);
    if (EndsIndexStep(entry.keys.size(), work, max_keys)) {
      entry.next = std::string(key);
      return entry;
    }
    // A slot may have left and returned without some of its keys.
    if (held[SlotOf(table.function, key)]) {
      SetDataKey(group, table.function, key, &data_key);
      const absl::StatusOr<bool> found = view.Get(data_key, &record);
      if (!found.ok()) return found.status();
      work += record.size() / 1024;
      if (*found) continue;
    }
    entry.keys.emplace_back(key);
  }
  if (!at->status().ok()) return at->status();
  return entry;
}

}  // namespace kv739::kv
