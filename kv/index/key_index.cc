#include "kv/index/key_index.h"

#include <utility>

#include "absl/strings/strip.h"
#include "kv/base/fields.h"
#include "kv/base/page_key.h"

namespace kv739::kv {
namespace {

constexpr absl::string_view kIndexStateFormat = "\x01";

bool IsValid(const IndexState& state) {
  for (size_t n = 0; n < state.prefixes.size(); ++n) {
    const SortedPrefix& sorted = state.prefixes[n];
    if (sorted.fill && sorted.fill->slot >= kSlotCount) return false;
    if (n == 0) continue;
    const std::string& before = state.prefixes[n - 1].prefix;
    if (sorted.prefix < before || PrefixesOverlap(sorted.prefix, before)) {
      return false;
    }
  }
  return true;
}

const SortedPrefix* FindExactly(const IndexState& state,
                                absl::string_view prefix) {
  const SortedPrefix* const found = FindByPrefix(state.prefixes, prefix);
  return found != nullptr && found->prefix == prefix ? found : nullptr;
}

}  // namespace

std::optional<IndexState> DecodeIndexState(absl::string_view record) {
  if (!absl::ConsumePrefix(&record, kIndexStateFormat)) return std::nullopt;
  std::optional<IndexState> state = DecodeFields<IndexState>(record);
  if (state && !IsValid(*state)) state.reset();
  return state;
}

absl::StatusOr<IndexState> ReadIndexState(const View& view,
                                          raft::GroupId group) {
  std::string record;
  const absl::StatusOr<bool> found =
      view.Get(MetaRecordKey(group, MetaRecord::kKeyIndex), &record);
  if (!found.ok()) return found.status();
  if (!*found) return IndexState();
  std::optional<IndexState> state = DecodeIndexState(record);
  if (!state) return Damaged(group, "state of the key index");
  return *std::move(state);
}

std::string IndexKey(raft::GroupId group, absl::string_view key) {
  return SpaceBegin(group, Space::kSortedKeys).append(key.data(), key.size());
}

std::string IndexBound(raft::GroupId group, absl::string_view to) {
  return to.empty() ? PrefixEnd(IndexKey(group, "")) : IndexKey(group, to);
}

void KeyIndex::WriteTo() const {
  if (!before_) return;
  std::string record(kIndexStateFormat);
  AppendFields(state_, &record);
  batch_->Put(MetaRecordKey(group_, MetaRecord::kKeyIndex), record);
}

void KeyIndex::Rollback() {
  if (before_) state_ = *std::exchange(before_, std::nullopt);
}

IndexState& KeyIndex::Change() {
  if (!before_) before_ = state_;
  return state_;
}

void KeyIndex::SetIfSorted(absl::string_view key, bool exists) {
  if (FindByPrefix(state_.prefixes, key) == nullptr || IsPageKey(key)) return;
  key_.resize(kIndexKeyStart);
  key_.append(key.data(), key.size());
  if (exists) {
    batch_->Put(key_, "");
  } else {
    batch_->Delete(key_);
  }
}

void KeyIndex::NoteDeletedSlots() {
  if (state_.prefixes.empty()) return;
  IndexState& state = Change();
  ++state.sweeps;
  state.sweep_from = "";
}

bool KeyIndex::Apply(const SetSortedPrefixes& entry) {
  if (entry.map_epoch <= state_.map_epoch) return true;
  IndexState next{entry.map_epoch, {}, state_.sweeps, state_.sweep_from};
  next.prefixes.reserve(entry.prefixes.size());
  for (const std::string& prefix : entry.prefixes) {
    const SortedPrefix* const kept = FindExactly(state_, prefix);
    next.prefixes.push_back(
        kept != nullptr
            ? *kept
            : SortedPrefix{prefix, entry.map_epoch, DataPosition()});
  }
  if (!IsValid(next)) return false;
  for (const SortedPrefix& old : state_.prefixes) {
    if (FindExactly(next, old.prefix) != nullptr) continue;
    batch_->DeleteRange(IndexKey(group_, old.prefix),
                        IndexBound(group_, PrefixEnd(old.prefix)));
  }
  Change() = std::move(next);
  return true;
}

void KeyIndex::Advance(const FillIndex& entry) {
  const SortedPrefix* const sorted = FindExactly(state_, entry.prefix);
  if (sorted == nullptr || sorted->since != entry.since || !sorted->fill ||
      (entry.next && entry.next->slot >= kSlotCount)) {
    return;
  }
  FindByPrefix(Change().prefixes, entry.prefix)->fill = entry.next;
}

void KeyIndex::Advance(const SweepIndex& entry) {
  if (entry.sweep == state_.sweeps && state_.sweep_from) {
    Change().sweep_from = entry.next;
  }
}

}  // namespace kv739::kv
