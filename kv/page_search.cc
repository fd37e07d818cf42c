#include "kv/page_search.h"

#include <memory>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/base/page_key.h"
#include "kv/collection/root.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {
namespace {

constexpr size_t kPageSearchSteps = 1024;

bool StaysInGroup(const SlotTable& table, uint32_t slot) {
  return table.served[slot] &&
         absl::c_none_of(table.exports, [slot](const SlotExport& move) {
           return absl::c_binary_search(move.slots, slot);
         });
}

absl::StatusOr<bool> IsPageInUse(const View& view, raft::GroupId group,
                                 SlotFunction function, absl::string_view key) {
  const std::optional<std::string> root_key = RootOfPage(key);
  if (!root_key) return IdOfPage(key) != kMessagesId;
  std::string data_key;
  std::string record;
  SetDataKey(group, function, *root_key, &data_key);
  const absl::StatusOr<StoredValue> root =
      ReadValue(view, group, data_key, &record);
  if (!root.ok()) return root.status();
  return PageIdOf(root->type, root->bytes) == IdOfPage(key);
}

}  // namespace

PageSearch PageSearch::OfGroup(raft::GroupId group) {
  return {absl::StrCat(SlotBegin(group, 0), kPagePrefix),
          SlotBegin(group, kSlotCount)};
}

PageSearch PageSearch::OfCollection(raft::GroupId group, SlotFunction function,
                                    const std::string& start) {
  PageSearch search;
  SetDataKey(group, function, start + std::string(sizeof(uint64_t), '\0'),
             &search.from);
  search.to =
      PrefixEnd(search.from.substr(0, search.from.size() - sizeof(uint64_t)));
  return search;
}

absl::StatusOr<CollectPages> FindUnusedPages(const View& view,
                                             raft::GroupId group,
                                             const SlotTable& table,
                                             PageSearch* search) {
  CollectPages unused;
  std::string unused_start;  // of the records of the last unused collection
  const std::unique_ptr<Cursor> at =
      view.NewCursor(search->from, search->to, CacheUse::kLeave);
  at->Seek(search->from);
  for (size_t steps = 0; at->Valid(); ++steps) {
    if (steps == kPageSearchSteps || unused.keys.size() == kMaxCollectedPages) {
      search->from = std::string(at->key());
      return unused;
    }
    uint32_t slot = 0;
    absl::string_view key;
    if (!ParseDataKey(at->key(), &slot, &key) || slot >= kSlotCount) {
      return Damaged(group, "key");
    }
    if (!absl::StartsWith(key, kPagePrefix) || !StaysInGroup(table, slot)) {
      at->Seek(absl::StrCat(
          SlotBegin(group, key < kPagePrefix ? slot : slot + 1), kPagePrefix));
      continue;
    }
    if (IsPageKey(key)) {
      const absl::string_view start =
          at->key().substr(0, at->key().size() - sizeof(uint64_t));
      if (start != unused_start) {
        const auto in_use = IsPageInUse(view, group, table.function, key);
        if (!in_use.ok()) return in_use.status();
        if (*in_use) {
          at->Seek(PrefixEnd(start));
          continue;
        }
        unused_start = std::string(start);
      }
      unused.keys.emplace_back(key);
    }
    at->Next();
  }
  if (!at->status().ok()) return at->status();
  search->from = search->to;
  return unused;
}

}  // namespace kv739::kv
