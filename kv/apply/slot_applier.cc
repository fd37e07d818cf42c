#include "kv/apply/slot_applier.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Intents never move, and a group without slots may be closed at any time.
absl::Status CheckFence(const SlotTable* table, const Fence& fence,
                        const OpenTransactions& open) {
  const SlotExport* const move =
      table == nullptr ? nullptr : table->FindExport(fence.move);
  if (move == nullptr || move->fenced || KV739_PLANTED(X7_fence_over_intents)) {
    return absl::OkStatus();
  }
  if (!open.HasIntentsIn(move->slots, table->function) &&
      (open.decisions().empty() || !FencesLastSlots(*table, *move))) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("move ", fence.move, " waits for open transactions"));
}

std::optional<Millis> TimeOf(const SlotChange& change) {
  if (const auto* fence = std::get_if<Fence>(&change)) return fence->now;
  const auto* page = std::get_if<ImportPage>(&change);
  if (page == nullptr || !page->handover) return std::nullopt;
  return page->now;
}

// A mark takes a serial even without a subscription. A watcher that missed it
// then finds that the feed has gone on without it.
void AddMark(const FeedEvent& mark, KeyWriter* keys, Batch* batch) {
  const Version serial = keys->TakeVersions(0);
  if (keys->feed().subscribed()) keys->feed().Add(serial, mark, batch);
}

void Arrive(const ImportPage& page, const SlotImport& move,
            Version last_version, KeyWriter* keys, Batch* batch) {
  for (const Subscribe& one : page.handover->subscriptions) {
    if (KV739_PLANTED(W1_subscription_left_behind)) break;
    keys->feed().Subscribe({one.prefix, keys->last_version(),
                            keys->clock().now + one.lifetime_ms});
  }
  // A group that knows the name has heard from the backup itself.
  for (const HoldFeed& hold : page.handover->named) {
    if (keys->feed().table().FindNamed(hold.info.name) != nullptr) continue;
    keys->feed()
        .Apply(hold, keys->clock().now, keys->last_version())
        .IgnoreError();
  }
  keys->RaiseLastVersion(last_version);
  AddMark({.kind = FeedEvent::Kind::kArrived,
           .move = move.move,
           .peer = move.from,
           .fence_serial = page.handover->fence_serial},
          keys, batch);
}

void Leave(const SlotExport& move, KeyWriter* keys, Batch* batch) {
  std::string slots;
  for (const Slot slot : move.slots) AppendBigEndian16(&slots, slot);
  AddMark({.kind = FeedEvent::Kind::kLeft,
           .move = move.move,
           .peer = move.to,
           .fence_serial = move.fence_point->serial,
           .slots = slots},
          keys, batch);
}

void UpdateIndex(const SlotChange& change, const SlotOutcome& outcome,
                 KeyIndex* index) {
  // An import begins by deleting slots that hold nothing.
  if (outcome.deletes_slots && !std::holds_alternative<BeginImport>(change)) {
    index->NoteDeletedSlots();
  }
  const auto* page = std::get_if<ImportPage>(&change);
  if (page == nullptr || !outcome.rejection.ok() ||
      KV739_PLANTED(N1_import_not_indexed)) {
    return;
  }
  for (const SlotRecord& record : page->records) {
    index->Set(record.key(), record.value());
  }
}

}  // namespace

bool FencesLastSlots(const SlotTable& table, const SlotExport& move) {
  return static_cast<size_t>(absl::c_count(table.served, true)) ==
         move.slots.size();
}

absl::StatusOr<SlotOutcome> ApplyEncodedSlotChange(
    absl::string_view encoded, raft::GroupId group, raft::Index index,
    const OpenTransactions& open, KeyWriter* keys, Batch* batch) {
  const absl::StatusOr<SlotChange> change = DecodeSlotChange(encoded);
  if (!change.ok()) return SlotOutcome{change.status()};
  const SlotTable* const before = keys->slots();
  const auto* fence = std::get_if<Fence>(&*change);
  if (fence != nullptr) {
    absl::Status allowed = CheckFence(before, *fence, open);
    if (!allowed.ok()) return SlotOutcome{std::move(allowed)};
  }
  if (const auto now = TimeOf(*change)) keys->SetClock(*now, index);
  absl::StatusOr<SlotOutcome> outcome =
      WriteSlotChange(keys->engine(), group, before, *change,
                      {keys->clock().now, keys->NextVersion(0)},
                      keys->clock().has_expiries, batch);
  if (!outcome.ok() || outcome->table == nullptr) return outcome;
  UpdateIndex(*change, *outcome, &keys->index());
  if (!outcome->rejection.ok()) return outcome;
  if (outcome->adds_expiries) keys->NoteImportedExpiries();
  const auto* page = std::get_if<ImportPage>(&*change);
  const auto* end = std::get_if<EndExport>(&*change);
  if (fence != nullptr && fence->now) {
    keys->TakeVersions(0);
  } else if (page != nullptr && page->handover) {
    const SlotImport* const move = before->FindImport(page->move);
    if (move != nullptr)
      Arrive(*page, *move, outcome->last_version, keys, batch);
  } else if (end != nullptr && end->taken) {
    const SlotExport& move = *before->FindExport(end->move);
    if (move.fence_point) Leave(move, keys, batch);
  }
  keys->RaiseLastVersion(outcome->last_version);
  return outcome;
}

}  // namespace kv739::kv
