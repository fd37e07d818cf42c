#include "kv/read/page_rules.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kv/expiry/expiry_index.h"
#include "raft/planted.h"

namespace kv739::kv {

absl::Status PageRules::Read(const View& view, raft::GroupId group,
                             const SlotTable* table,
                             const ScanRequest& request) {
  table_ = table;
  const absl::StatusOr<ClockState> clock =
      ReadClock(view, group, raft::Index(1));
  if (!clock.ok() || !clock->set_at) return clock.status();
  clock_ = clock->now;
  in_view_ = request.in_view;
  time_ = {std::max(request.now, clock_), request.passes_intents};
  absl::Status status = open_.emplace(group).Restore(view);
  if (!status.ok() || time_.passes_intents ||
      KV739_PLANTED(X6_get_passes_intent))
    return status;
  for (const auto& [index, part] : open_->prepared()) {
    for (const KeyUse& use : part->keys) {
      if (use.exclusive) held_keys_.push_back(use.key);
    }
  }
  return status;
}

Visibility PageRules::Of(uint32_t slot, absl::string_view key,
                         const StoredValue& value) const {
  if (value.expiry == 0 || !open_) return Visibility::kVisible;
  // The transaction may still renew the key, and a view cannot wait for it.
  if (in_view_ && open_->intents().Blocks({key, true}))
    return Visibility::kVisible;
  return VisibilityOf(key, value, open_->intents(),
                      SlotClock(table_, static_cast<Slot>(slot), clock_),
                      {ClockOf(slot), time_.passes_intents});
}

ScanPage::Entry PageRules::EntryOf(uint32_t slot, absl::string_view key,
                                   const StoredValue& value,
                                   bool keys_only) const {
  return {value.ItemAt(ClockOf(slot))
              .WithValue(std::string(keys_only ? "" : value.bytes)),
          std::string(key)};
}

}  // namespace kv739::kv
