#include "kv/survey/page_search.h"

#include <utility>

#include "kv/base/key_prefix.h"
#include "kv/collection/root.h"
#include "kv/format/records.h"
#include "kv/survey/key_cursor.h"

namespace kv739::kv {
namespace {

constexpr StepBudget kPageSearchStep{.keys = 1024};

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

PageSearch PageSearch::OfCollection(SlotFunction function,
                                    const std::string& start) {
  const Slot slot = SlotOf(function, start + std::string(sizeof(uint64_t), 0));
  return {start, {slot, start}, slot + 1u};
}

absl::StatusOr<CollectPages> FindUnusedPages(const View& view,
                                             raft::GroupId group,
                                             const SlotTable& table,
                                             PageSearch* search) {
  KeyRange rest{group, table.served, {search->prefix}, search->next};
  for (const SlotExport& move : table.exports) {
    for (const Slot slot : move.slots) rest.slots[slot] = false;
  }
  rest.slots.resize(search->end_slot);
  CollectPages unused;
  std::string unused_start;  // of the pages of the last unused collection
  KeyCursor at(view, &rest, kPageSearchStep);
  while (at.NextKey() && unused.keys.size() < kMaxCollectedPages) {
    const absl::string_view key = at.key();
    if (!IsPageKey(key)) continue;
    const absl::string_view start =
        key.substr(0, key.size() - sizeof(uint64_t));
    if (start != unused_start) {
      const auto in_use = IsPageInUse(view, group, table.function, key);
      if (!in_use.ok()) return in_use.status();
      if (*in_use) {
        at.SkipTo(PrefixEnd(start));
        continue;
      }
      unused_start = std::string(start);
    }
    unused.keys.emplace_back(key);
  }
  const absl::StatusOr<bool> done = at.Finish();
  if (!done.ok()) return done.status();
  search->done = *done;
  search->next = std::move(rest.next);
  return unused;
}

}  // namespace kv739::kv
