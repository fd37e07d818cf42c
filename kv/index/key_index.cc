#include "kv/index/key_index.h"

#include <algorithm>
#include <utility>

#include "absl/strings/strip.h"
#include "absl/types/span.h"
#include "kv/base/coding.h"
#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr absl::string_view kIndexStateFormat = "\x01";

bool IsValid(const IndexState& state) {
  for (size_t n = 0; n < state.prefixes.size(); ++n) {
    const SortedPrefix& sorted = state.prefixes[n];
    if (sorted.fill && sorted.fill->slot >= kSlotCount) return false;
    if (n == 0 || (n == 1 && state.covers_all_keys())) continue;
    const std::string& before = state.prefixes[n - 1].prefix;
    if (sorted.prefix < before || PrefixesOverlap(sorted.prefix, before)) {
      return false;
    }
  }
  return true;
}

const SortedPrefix* FindExactly(const IndexState& state,
                                absl::string_view prefix) {
  const auto found =
      std::ranges::find(state.prefixes, prefix, &SortedPrefix::prefix);
  return found == state.prefixes.end() ? nullptr : &*found;
}

}  // namespace

const SortedPrefix* IndexState::Find(absl::string_view prefix) const {
  if (!covers_all_keys()) return FindByPrefix(prefixes, prefix);
  const auto earlier = absl::MakeConstSpan(prefixes).subspan(1);
  const SortedPrefix* const found = FindByPrefix(earlier, prefix);
  return found != nullptr ? found : &prefixes.front();
}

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

std::optional<Millis> DecodeIndexRecord(absl::string_view record) {
  Millis expiry = 0;
  Reader in(record);
  if (record.empty() || (in.Varint(&expiry) && in.done())) return expiry;
  return std::nullopt;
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

void KeyIndex::SetIfCovered(absl::string_view key, const StoredValue& value,
                            const StoredValue& old) {
  const bool all = state_.covers_all_keys();
  if (all && !state_.prefixes.front().fill && old.exists() && value.exists() &&
      (old.expiry == value.expiry ||
       KV739_PLANTED(N4_index_keeps_an_old_expiry))) {
    return;
  }
  if ((!all && state_.Find(key) == nullptr) || IsPageKey(key)) return;
  key_.resize(kIndexKeyStart);
  key_.append(key.data(), key.size());
  if (!value.exists()) return batch_->Delete(key_);
  std::string record;
  if (all && value.expiry != 0) AppendVarint(&record, value.expiry);
  batch_->Put(key_, record);
}

void KeyIndex::NoteDeletedSlots() {
  if (state_.prefixes.empty()) return;
  IndexState& state = Change();
  ++state.sweeps;
  state.sweep_from = "";
}

// The namespaces that were fast stay so while the other keys are added.
void KeyIndex::CoverAllKeys(uint64_t map_epoch) {
  IndexState& state = Change();
  state.map_epoch = map_epoch;
  std::erase_if(state.prefixes,
                [](const SortedPrefix& one) { return one.fill.has_value(); });
  state.prefixes.insert(state.prefixes.begin(),
                        {"", map_epoch, DataPosition()});
}

bool KeyIndex::Apply(const SetSortedPrefixes& entry) {
  const bool had_all = state_.covers_all_keys();
  if (entry.map_epoch < state_.map_epoch) return true;
  if (!entry.prefixes.empty() && entry.prefixes.front().empty()) {
    if (entry.prefixes.size() > 1) return false;
    if (!had_all) CoverAllKeys(entry.map_epoch);
    return true;
  }
  if (entry.map_epoch == state_.map_epoch && !had_all) return true;
  IndexState next{entry.map_epoch, {}, state_.sweeps, state_.sweep_from};
  next.prefixes.reserve(entry.prefixes.size());
  for (const std::string& prefix : entry.prefixes) {
    const SortedPrefix* const kept =
        had_all ? nullptr : FindExactly(state_, prefix);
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
  std::vector<SortedPrefix>& prefixes = Change().prefixes;
  prefixes[sorted - prefixes.data()].fill = entry.next;
  if (entry.prefix.empty() && !entry.next) prefixes.resize(1);
}

void KeyIndex::Advance(const SweepIndex& entry) {
  if (entry.sweep == state_.sweeps && state_.sweep_from) {
    Change().sweep_from = entry.next;
  }
}

}  // namespace kv739::kv
