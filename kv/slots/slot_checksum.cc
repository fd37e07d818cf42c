#include "kv/slots/slot_checksum.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/slots/slot_page.h"
#include "kv/slots/slots.h"

namespace kv739::kv {

absl::StatusOr<std::optional<SlotCount>> SlotChecksum::Step(
    absl::FunctionRef<std::unique_ptr<View>()> new_view, StepBudget budget) {
  if (count_all_ == nullptr) {
    const absl::Status status = Follow(new_view());
    if (!status.ok()) return status;
    if (count_all_ == nullptr) return count_;
  }
  const absl::StatusOr<std::optional<SlotSum>> sum = count_all_(budget);
  if (sum.ok() && !*sum) return std::nullopt;
  count_all_ = nullptr;
  if (!sum.ok()) {
    view_.reset();
    return sum.status();
  }
  count_.sum = **sum;
  return count_;
}

absl::Status SlotChecksum::Follow(std::shared_ptr<const View> view) {
  const absl::StatusOr<Meta> meta =
      ReadMeta(group_, view->Get(MetaKey(group_), &record_), record_);
  if (!meta.ok()) return meta.status();
  const auto table = ReadSlotTable(*view, group_);
  if (!table.ok()) return table.status();
  const SlotExport* const move =
      *table == nullptr ? nullptr : (*table)->FindExport(move_);
  if (move == nullptr) {
    return absl::NotFoundError(absl::StrCat(
        "group ", group_.value(), " is not the source of move ", move_));
  }
  function_ = (*table)->function;
  // A state that was put in the place of the old one goes on from it too: it
  // has the records of changes.
  if (view_ == nullptr || meta->applied.index < count_.applied) {
    KeyRange range{group_, std::vector(kSlotCount, false)};
    for (const Slot slot : move->slots) range.slots[slot] = true;
    count_all_ = SumKeys(view, std::move(range), SlotSum(),
                         [](const KeyCursor& at, SlotSum* sum) {
                           sum->Add(at.key(), at.value());
                         });
  } else if (absl::Status status = CountChanges(*view); !status.ok()) {
    view_.reset();
    return status;
  }
  view_ = std::move(view);
  count_.applied = meta->applied.index;
  count_.fenced = move->fenced;
  last_version_ = meta->last_version;
  return absl::OkStatus();
}

absl::Status SlotChecksum::CountChanges(const View& view) {
  absl::flat_hash_set<std::string> seen;
  absl::Status read;
  const auto follow = [&](absl::string_view, absl::string_view record) {
    absl::string_view key;
    if (!DecodeChangeRecord(record, &key)) {
      read = Damaged(group_, "change record");
      return false;
    }
    if (!seen.emplace(key).second) return true;
    read = Count(*view_, key, false);
    if (read.ok()) read = Count(view, key, true);
    return read.ok();
  };
  const absl::Status status =
      view.Scan(ChangeKey(group_, move_, last_version_ + 1),
                ChangeKey(group_, move_ + 1, 0), follow);
  return status.ok() ? read : status;
}

absl::Status SlotChecksum::Count(const View& view, absl::string_view key,
                                 bool add) {
  SetDataKey(group_, function_, key, &data_key_);
  const absl::StatusOr<StoredValue> value =
      ReadValue(view, group_, data_key_, &record_);
  if (!value.ok()) return value.status();
  if (add) {
    count_.sum.Add(key, *value);
  } else {
    count_.sum.Remove(key, *value);
  }
  return absl::OkStatus();
}

}  // namespace kv739::kv
