#include "tests/simulation/checks/sim_slots.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/expiry/expiry_index.h"
#include "kv/format/command.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"

namespace kv739::world {
namespace {

using kv::Slot;
using kv::SlotTable;
using raft::GroupId;

std::string MoveName(uint64_t move, GroupId group) {
  return absl::StrCat("move ", move, " in group ", group.value(), ": ");
}

uint64_t Mix(uint64_t digest, absl::string_view bytes) {
  for (char c : bytes) {
    digest = (digest ^ static_cast<uint8_t>(c)) * 0x100000001b3ULL;
  }
  return (digest ^ bytes.size()) * 0x100000001b3ULL;
}

bool Serves(const SlotTable& table, const std::vector<Slot>& slots) {
  return std::any_of(slots.begin(), slots.end(),
                     [&](Slot slot) { return table.served[slot]; });
}

}  // namespace

// ---- the log ----

void SlotChecks::OnWrite(const wal::GroupWrite& write) {
  for (const raft::Entry& entry : write.entries) {
    if (entry.kind != raft::EntryKind::kCommand) continue;
    const auto command = kv::DecodeCommand(*entry.data);
    if (!command.ok() || command->op != kv::Op::kSlots) continue;
    const auto change = kv::DecodeSlotChange(command->value);
    if (!change.ok()) continue;
    Group::Entry noted{entry.term};
    if (const auto* fence = std::get_if<kv::Fence>(&*change)) {
      noted.move = fence->move;
      noted.fence = true;
    } else if (const auto* page = std::get_if<kv::ImportPage>(&*change)) {
      if (!page->cutover) continue;
      noted.move = page->move;
    } else {
      continue;
    }
    Group& group = groups_[write.group];
    if (EntryAt(group, {entry.term, entry.index}) == nullptr) {
      group.entries.emplace(entry.index, noted);
    }
  }
}

const SlotChecks::Group::Entry* SlotChecks::EntryAt(
    const Group& group, raft::LogPosition at) const {
  const auto [begin, end] = group.entries.equal_range(at.index);
  for (auto it = begin; it != end; ++it) {
    if (it->second.term == at.term) return &it->second;
  }
  return nullptr;
}

// Of those that were ever written, committed or not.
bool SlotChecks::IsFirstFence(const Group& group, raft::Index index,
                              uint64_t move) {
  const auto end = group.entries.lower_bound(index);
  return std::none_of(group.entries.begin(), end, [&](const auto& item) {
    return item.second.fence && item.second.move == move;
  });
}

bool SlotChecks::MayHaveTakenOver(GroupId id) const {
  const auto group = groups_.find(id);
  return group != groups_.end() &&
         std::any_of(group->second.entries.begin(), group->second.entries.end(),
                     [](const auto& item) { return !item.second.fence; });
}

// ---- what is decided ----

bool SlotChecks::IsFenced(uint64_t move) const {
  const auto it = moves_.find(move);
  return it != moves_.end() && it->second.fenced.has_value();
}

void SlotChecks::OnApplied(GroupId id, const kv::StateMachine& machine,
                           const kv::Engine& engine) {
  const std::shared_ptr<const SlotTable> table = machine.slots();
  if (table == nullptr) return;
  Group& group = groups_[id];
  const raft::LogPosition at = machine.applied();
  const Group::Entry* const entry = EntryAt(group, at);
  if (at.index > group.at) {
    group.at = at.index;
    if (!group.Has(table)) Follow(id, &group, table, engine);
  }
  if (entry == nullptr) return;
  if (entry->fence) {
    // Behind a later one, which only tells followers of the first, other slots
    // have been written again.
    if (IsFirstFence(group, at.index, entry->move)) {
      moves_[entry->move].last_version = machine.last_version();
    }
  } else {
    CompareTaken(id, *entry, machine, engine);
  }
}

bool SlotChecks::Group::Has(const std::shared_ptr<const SlotTable>& other) {
  if (other == table) return true;
  if (std::find(equal.begin(), equal.end(), other) != equal.end()) return true;
  if (table == nullptr || *table != *other) return false;
  equal.push_back(other);
  return true;
}

void SlotChecks::Follow(GroupId id, Group* group,
                        const std::shared_ptr<const SlotTable>& now,
                        const kv::Engine& engine) {
  SlotSet served;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    served[slot] = now->served[slot];
  }
  for (const auto& [other, at] : groups_) {
    const SlotSet both = served & at.served;
    if (other == id || both.none()) continue;
    parts_.fail(absl::StrCat("P11 slot ", both._Find_first(),
                             " is served by groups ", id.value(), " and ",
                             other.value()));
  }
  static const SlotTable kNone;
  const std::shared_ptr<const SlotTable> before =
      std::exchange(group->table, now);
  group->equal.clear();
  if (before != nullptr) {
    SlotSet gone = group->served & ~served;
    for (const kv::SlotExport& out : now->exports) {
      if (!out.fenced) continue;
      for (Slot slot : out.slots) gone.reset(slot);
    }
    if (gone.any()) {
      parts_.fail(absl::StrCat("P11 group ", id.value(), " gives up slot ",
                               gone._Find_first(), " without a move"));
    }
  }
  group->served = served;
  FollowExports(id, before == nullptr ? kNone : *before, *now, engine);
  FollowImports(id, before == nullptr ? kNone : *before, *now);
}

void SlotChecks::FollowExports(GroupId id, const SlotTable& before,
                               const SlotTable& now, const kv::Engine& engine) {
  for (const kv::SlotExport& out : now.exports) {
    const kv::SlotExport* const known = before.FindExport(out.move);
    Move& move = moves_[out.move];
    if (known == nullptr) {
      move.slots = out.slots;
      parts_.step(id, MoveStep::kExport, out.move);
    }
    if (!out.fenced || (known != nullptr && known->fenced)) continue;
    move.fenced = ContentOf(id, out.slots, engine);
    parts_.step(id, MoveStep::kFence, out.move);
  }
  for (const kv::SlotExport& out : before.exports) {
    if (now.FindExport(out.move) != nullptr) continue;
    const Move& move = moves_[out.move];
    const bool back = Serves(now, out.slots);
    const auto to = groups_.find(out.to);
    const bool lost = to != groups_.end() && to->second.lost;
    if (out.fenced && back && move.taken.value_or(!lost)) {
      parts_.fail(absl::StrCat("P13 ", MoveName(out.move, id),
                               "the fence is lifted, and nobody has decided"));
    }
    if (!back && move.taken != true) {
      parts_.fail(absl::StrCat("P13 ", MoveName(out.move, id),
                               "the slots are given away to nobody"));
    }
    parts_.step(id, MoveStep::kEnded, out.move);
  }
}

void SlotChecks::FollowImports(GroupId id, const SlotTable& before,
                               const SlotTable& now) {
  for (const kv::SlotImport& in : now.imports) {
    const kv::SlotImport* const known = before.FindImport(in.move);
    if (known == nullptr) {
      if (moves_[in.move].taken.has_value()) {
        parts_.fail(absl::StrCat("P13 ", MoveName(in.move, id),
                                 "begins again after its end"));
      }
      parts_.step(id, MoveStep::kImport, in.move);
    }
    if (in.changes && (known == nullptr || !known->changes)) {
      parts_.step(id, MoveStep::kCopied, in.move);
    }
  }
  for (const kv::SlotImport& in : before.imports) {
    if (now.FindImport(in.move) != nullptr) continue;
    Move& move = moves_[in.move];
    move.taken = Serves(now, in.slots);
    ++(*move.taken ? taken_ : given_up_);
    if (*move.taken && !move.fenced) {
      parts_.fail(absl::StrCat("P11 ", MoveName(in.move, id),
                               "takes slots over that have no fence"));
    }
    parts_.step(id, *move.taken ? MoveStep::kTaken : MoveStep::kAborted,
                in.move);
  }
}

// Exact at the entry itself: behind it the slots are written again.
void SlotChecks::CompareTaken(GroupId id, const Group::Entry& entry,
                              const kv::StateMachine& machine,
                              const kv::Engine& engine) {
  Move& move = moves_[entry.move];
  if (move.taken != true || !move.fenced || move.compared) return;
  move.compared = true;
  ++compared_;
  const Content got = ContentOf(id, move.slots, engine);
  if (got != *move.fenced) {
    parts_.fail(absl::StrCat("P12 ", MoveName(entry.move, id), "takes over ",
                             got.keys, " keys up to version ", got.newest,
                             ", there were ", move.fenced->keys, " up to ",
                             move.fenced->newest));
  }
  const kv::Version least = std::max(move.last_version, move.fenced->newest);
  if (machine.last_version() < least) {
    parts_.fail(absl::StrCat("P12 ", MoveName(entry.move, id), "goes on from ",
                             machine.last_version(), ", the slots were at ",
                             least));
  }
}

SlotChecks::Content SlotChecks::ContentOf(GroupId group,
                                          const std::vector<Slot>& slots,
                                          const kv::Engine& engine) const {
  Content content;
  const std::unique_ptr<kv::View> view = engine.NewView();
  const auto add = [&](absl::string_view whole, absl::string_view record) {
    uint32_t slot = 0;
    absl::string_view key;
    kv::StoredValue value;
    if (!kv::ParseDataKey(whole, &slot, &key) ||
        !kv::DecodeValueRecord(whole, record, &value)) {
      parts_.fail(absl::StrCat("P12 group ", group.value(),
                               " has a record that does not read"));
      return false;
    }
    content.hash = Mix(Mix(content.hash ^ value.version, key), value.bytes);
    ++content.keys;
    content.newest = std::max(content.newest, value.version);
    return true;
  };
  for (Slot slot : slots) {
    view->Scan(kv::SlotBegin(group, slot), kv::SlotBegin(group, slot + 1U), add)
        .IgnoreError();
  }
  return content;
}

// ---- the map ----

void SlotChecks::OnMap(const kv::ClusterMap& map, const SimServer* outdated,
                       bool moves_observed) {
  if (map.epoch <= epoch_) return;
  if (outdated != nullptr) {
    parts_.fail(absl::StrCat("P14 map ", map.epoch, " has feature level ",
                             map.feature_level, ", which a server lacks"));
  }
  epoch_ = map.epoch;
  if (!moves_observed) return;
  for (const kv::SlotMove& move : map.moves) {
    in_maps_.emplace(move.id, move);
  }
  // Those that this map has no more.
  for (auto it = in_maps_.begin(); it != in_maps_.end();) {
    const kv::SlotMove& move = it->second;
    if (map.FindMove(move.id) != nullptr) {
      ++it;
      continue;
    }
    const std::optional<bool> taken = moves_[move.id].taken;
    const auto in_newer = [&](Slot slot) {
      return std::any_of(std::next(it), in_maps_.end(), [&](const auto& item) {
        return std::binary_search(item.second.slots.begin(),
                                  item.second.slots.end(), slot);
      });
    };
    for (Slot slot : move.slots) {
      // It may have gone on since.
      if (in_newer(slot)) continue;
      const bool there = map.OwnerOf(slot) == move.to;
      if (there == taken.value_or(false)) continue;
      parts_.fail(absl::StrCat("P13 ", MoveName(move.id, move.to),
                               "the map gives slot ", slot, " to group ",
                               map.OwnerOf(slot).value()));
      break;
    }
    it = in_maps_.erase(it);
  }
}

// ---- the end ----

std::optional<Slot> SlotChecks::Unserved(const kv::ClusterMap& map) const {
  SlotSet served;
  for (const auto& [id, group] : groups_) served |= group.served;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (served[slot]) continue;
    // A group without a table serves what the map gives it.
    const auto owner = groups_.find(map.slots[slot]);
    if (owner != groups_.end() && owner->second.table != nullptr) {
      return static_cast<Slot>(slot);
    }
  }
  return std::nullopt;
}

std::string SlotChecks::Busy(const kv::ClusterMap& map, GroupId id) const {
  const auto it = groups_.find(id);
  if (it == groups_.end() || it->second.table == nullptr) return "";
  const SlotTable& table = *it->second.table;
  if (!table.exports.empty()) {
    return absl::StrCat("still exports move ", table.exports.front().move);
  }
  if (!table.imports.empty()) {
    return absl::StrCat("still imports move ", table.imports.front().move);
  }
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    if (table.served[slot] == (map.slots[slot] == id)) continue;
    return absl::StrCat(table.served[slot] ? "serves" : "does not serve",
                        " slot ", slot, " of group ", map.slots[slot].value());
  }
  return "";
}

std::string SlotChecks::Leftovers(const kv::ClusterMap& map, GroupId group,
                                  const kv::Engine& engine) {
  std::string found;
  const std::unique_ptr<kv::View> view = engine.NewView();
  const auto look = [&](absl::string_view whole, absl::string_view) {
    uint32_t slot = 0;
    absl::string_view key;
    if (kv::ParseDataKey(whole, &slot, &key)) {
      if (map.slots[slot] == group) return true;
      found = absl::StrCat("holds a key of slot ", slot, ", which group ",
                           map.slots[slot].value(), " has");
    } else if (absl::StartsWith(whole,
                                kv::SpaceBegin(group, kv::Space::kExpiries))) {
      kv::Slot indexed = 0;
      kv::Millis expiry = 0;
      if (kv::ParseExpiryKey(whole, &indexed, &expiry, &key) &&
          map.slots[indexed] == group)
        return true;
      found = absl::StrCat("holds an expiry of slot ", indexed);
    } else if (absl::StartsWith(whole,
                                kv::SpaceBegin(group, kv::Space::kFeed)) ||
               absl::StartsWith(
                   whole, kv::SpaceBegin(group, kv::Space::kSortedKeys))) {
      return true;
    } else {
      found = "holds records of a move or a transaction";
    }
    return false;
  };
  view->Scan(kv::SpaceBegin(group, kv::Space::kData),
             kv::GroupBegin(raft::GroupId(group.value() + 1)), look)
      .IgnoreError();
  return found;
}

}  // namespace kv739::world
