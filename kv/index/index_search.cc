#include "kv/index/index_search.h"

#include <memory>
#include <string>
#include <vector>

#include "kv/base/page_key.h"
#include "kv/survey/key_cursor.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// For each key that an entry may name; in seeks, keys and KiB.
constexpr uint64_t kIndexSearchWork = 8;

}  // namespace

absl::StatusOr<FillIndex> FindKeysToIndex(const View& view, raft::GroupId group,
                                          const SortedPrefix& sorted,
                                          size_t max_keys) {
  FillIndex entry{sorted.prefix, sorted.since};
  KeyRange rest{
      group, std::vector(kSlotCount, true), {sorted.prefix}, *sorted.fill};
  const uint64_t work = kIndexSearchWork * max_keys;
  KeyCursor at(view, &rest, {work, work * 1024});
  while (at.NextKey() && entry.keys.size() < max_keys) {
    if (!IsPageKey(at.key())) entry.keys.emplace_back(at.key());
  }
  const absl::StatusOr<bool> done = at.Finish();
  if (!done.ok()) return done.status();
  if (!*done) entry.next = rest.next;
  return entry;
}

absl::StatusOr<SweepIndex> FindKeysToSweep(
    const View& view, raft::GroupId group, const SlotTable& table,
    const SlotTable* swept, uint64_t sweep, absl::string_view from,
    size_t max_keys) {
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
    if (entry.keys.size() >= max_keys || work >= kIndexSearchWork * max_keys) {
      entry.next = std::string(key);
      return entry;
    }
    // A slot may have left and returned without some of its keys.
    if (const Slot slot = SlotOf(table.function, key); held[slot]) {
      if (swept != nullptr && swept->ended[slot] == table.ended[slot]) continue;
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

absl::StatusOr<std::bitset<kSlotCount>> FindSlotsOfPrefix(
    const View& view, raft::GroupId group, SlotFunction function,
    absl::string_view prefix, size_t max_keys) {
  const absl::StatusOr<IndexState> state = ReadIndexState(view, group);
  if (!state.ok()) return state.status();
  std::bitset<kSlotCount> slots;
  if (!state->IsCompleteFor(prefix) &&
      !KV739_PLANTED(N4_scan_trusts_an_incomplete_index)) {
    return slots.set();
  }
  const std::string begin = IndexKey(group, prefix);
  const std::unique_ptr<Cursor> at = view.NewCursor(
      begin, IndexBound(group, PrefixEnd(prefix)), CacheUse::kFill);
  for (at->Seek(begin); at->Valid(); at->Next()) {
    if (max_keys-- == 0) return slots.set();
    slots.set(SlotOf(function, at->key().substr(kIndexKeyStart)));
  }
  if (!at->status().ok()) return at->status();
  return slots;
}

}  // namespace kv739::kv
