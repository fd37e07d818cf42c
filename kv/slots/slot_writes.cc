#include "kv/slots/slot_writes.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "kv/expiry/expiry_index.h"
#include "kv/format/records.h"
#include "kv/slots/lease_index.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// The checksum of the keys that the move has imported, including this page.
absl::StatusOr<SlotSum> SumWith(const Engine& engine, raft::GroupId group,
                                const SlotTable* table,
                                const ImportPage& page) {
  const SlotImport* const move =
      table == nullptr ? nullptr : table->FindImport(page.move);
  if (move == nullptr) return SlotSum();
  SlotSum sum = move->sum;
  std::string key;
  std::string stored;
  // A page may say more than once that a key is gone.
  absl::flat_hash_map<absl::string_view, const SlotRecord*> newest;
  for (const SlotRecord& record : page.records) {
    sum.Add(record.key(), record.value());
    if (!move->changes) continue;
    if (const auto* before = std::exchange(newest[record.key()], &record)) {
      sum.Remove(record.key(), before->value());
      continue;
    }
    SetDataKey(group, table->function, record.key(), &key);
    const absl::StatusOr<StoredValue> old =
        ReadValue(engine, group, key, &stored);
    if (!old.ok()) return old.status();
    sum.Remove(record.key(), *old);
  }
  return sum;
}

// What an accepted change does to the data.
struct SlotDataWriter {
  raft::GroupId group;
  const SlotTable* before;  // null only for AdoptSlots and SettleSlots
  const SlotTable& after;
  bool has_expiries;
  Batch* batch;
  SlotOutcome* outcome;

  template <typename Change>
  void operator()(const Change& /*only the table changes*/) const {}
  void operator()(const EndExport& change) const {
    batch->DeleteRange(ChangeKey(group, change.move, 0),
                       ChangeKey(group, change.move + 1, 0));
    if (change.taken) DeleteSlots(before->FindExport(change.move)->slots);
  }
  void operator()(const BeginImport& change) const {
    if (!KV739_PLANTED(H3_leftovers_of_a_move_stay)) DeleteSlots(change.slots);
  }
  void operator()(const Abandon& change) const {
    const SlotImport* const move = before->FindImport(change.move);
    if (move != nullptr && !KV739_PLANTED(H3_leftovers_of_a_move_stay)) {
      DeleteSlots(move->slots);
    }
  }
  void operator()(const SettleSlots& change) const {
    batch->DeleteRange(ChangeKey(group, 0, 0),
                       ChangeKey(group, change.move, 0));
    const std::vector<bool> held =
        before != nullptr ? HeldSlots(*before) : after.served;
    std::vector<Slot> slots;
    for (Slot slot = 0; slot < kSlotCount; ++slot) {
      if (!held[slot] || !after.served[slot]) slots.push_back(slot);
    }
    if (!slots.empty()) DeleteSlots(slots);
  }
  void operator()(const ImportPage& page) const {
    if (page.cutover && KV739_PLANTED(H1_last_changes_left_out)) return;
    std::string key;
    std::string stored;
    for (const SlotRecord& record : page.records) {
      SetDataKey(group, after.function, record.key(), &key);
      if (record.value().exists()) {
        // The checksum of a value has the group in it.
        EncodeValueRecord(key, record.value(), &stored);
        batch->Put(key, stored);
        if (const Millis expiry = record.value().expiry; expiry != 0) {
          const Slot slot = SlotOf(after.function, record.key());
          batch->Put(ExpiryKey(group, slot, expiry, record.key()), "");
        }
      } else {
        batch->Delete(key);
      }
    }
    if (!page.handover || KV739_PLANTED(T9_leases_stay_behind_in_a_move))
      return;
    for (const Expire::Key& lease : page.handover->leases) {
      const Slot slot = SlotOf(after.function, lease.key);
      batch->Put(LeaseKey(group, slot, lease.expiry, lease.key), "");
    }
  }

  // `slots` is sorted and not empty. Those between that are not the group's go
  // along, for every range costs the engine something. It is not asked whether
  // there is anything to delete: a damaged store may overlook it.
  void DeleteSlots(const std::vector<Slot>& slots) const {
    outcome->deletes_slots = true;
    std::vector<bool> kept = after.served;
    for (const SlotExport& move : after.exports) {
      for (Slot slot : move.slots) kept[slot] = true;
    }
    for (const SlotImport& move : after.imports) {
      for (Slot slot : move.slots) kept[slot] = true;
    }
    for (Slot slot : slots) kept[slot] = false;
    for (auto next = slots.begin(); next != slots.end();) {
      uint32_t last = *next;
      while (last < slots.back() && !kept[last + 1]) ++last;
      batch->DeleteRange(SlotBegin(group, *next), SlotBegin(group, last + 1));
      if (has_expiries) {
        batch->DeleteRange(ExpiryKey(group, *next), ExpiryKey(group, last + 1));
      }
      next = std::upper_bound(next, slots.end(), last);
    }
  }
};

}  // namespace

absl::StatusOr<SlotOutcome> WriteSlotChange(const Engine& engine,
                                            raft::GroupId group,
                                            const SlotTable* before,
                                            const SlotChange& change,
                                            const FencePoint& point,
                                            bool has_expiries, Batch* batch) {
  SlotOutcome outcome;
  const auto* page = std::get_if<ImportPage>(&change);
  const absl::StatusOr<SlotSum> sum =
      page == nullptr ? SlotSum() : SumWith(engine, group, before, *page);
  if (!sum.ok()) return sum.status();
  absl::StatusOr<SlotTable> after =
      ApplySlotChange(before, change, *sum, point);
  outcome.rejection = after.status();
  std::optional<SlotChange> abandon;
  if (absl::IsDataLoss(after.status())) {
    // The copy differs from the source, which aborts the move.
    abandon = Abandon{std::get<ImportPage>(change).move, {}};
    page = nullptr;
    after = ApplySlotChange(before, *abandon);
  }
  if (!after.ok() || (before != nullptr && *after == *before)) return outcome;
  std::visit(
      SlotDataWriter{group, before, *after, has_expiries, batch, &outcome},
      abandon ? *abandon : change);
  outcome.settles = std::holds_alternative<SettleSlots>(change);
  outcome.adds_expiries = page != nullptr && NeedAttributes(page->records);
  outcome.table = std::make_shared<const SlotTable>(*std::move(after));
  if (page != nullptr && page->cutover &&
      !KV739_PLANTED(H1_versions_begin_anew)) {
    outcome.last_version = page->last_version;
  }
  return outcome;
}

}  // namespace kv739::kv
