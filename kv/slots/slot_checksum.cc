#include "kv/slots/slot_checksum.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/slots/slot_page.h"
#include "kv/slots/slots.h"

namespace kv739::kv {

absl::StatusOr<SlotCount> SlotChecksum::Follow(std::unique_ptr<View> view) {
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
  const bool follows = view_ != nullptr && meta->applied.index >= applied_;
  const absl::Status status =
      follows ? CountChanges(*view) : CountAll(*view, move->slots);
  if (!status.ok()) {
    view_.reset();
    return status;
  }
  view_ = std::move(view);
  applied_ = meta->applied.index;
  last_version_ = meta->last_version;
  return SlotCount{applied_, move->fenced, sum_};
}

absl::Status SlotChecksum::CountAll(const View& view,
                                    const std::vector<Slot>& slots) {
  sum_ = SlotSum();
  absl::Status read;
  const auto add = [&](absl::string_view whole, absl::string_view record) {
    uint32_t slot = 0;
    absl::string_view key;
    StoredValue value;
    if (!ParseDataKey(whole, &slot, &key) ||
        !DecodeValueRecord(whole, record, &value)) {
      read = Damaged(group_, "value");
      return false;
    }
    sum_.Add(key, value);
    return true;
  };
  // Neighbours are read in one go.
  for (size_t first = 0; first < slots.size();) {
    size_t end = first + 1;
    while (end < slots.size() && slots[end] == slots[end - 1] + 1) ++end;
    absl::Status status =
        view.Scan(SlotBegin(group_, slots[first]),
                  SlotBegin(group_, uint32_t{slots[end - 1]} + 1), add);
    if (!status.ok()) return status;
    if (!read.ok()) return read;
    first = end;
  }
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
    sum_.Add(key, *value);
  } else {
    sum_.Remove(key, *value);
  }
  return absl::OkStatus();
}

}  // namespace kv739::kv
