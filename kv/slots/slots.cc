#include "kv/slots/slots.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv/base/layout.h"
#include "kv/base/page_key.h"
#include "kv/base/plural.h"
#include "kv/format/records.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kTableFormat = 1;
// Format 1, then the clock offsets and the fence point of each export. Only a
// table that has any of these uses it.
constexpr uint8_t kTableFormatWithClocks = 2;
constexpr size_t kTableChecksumBytes = 8;
constexpr uint8_t kSlotChangeFormat = 1;

// In front of a handover's number of clocks, which is never this high.
constexpr uint64_t kNamedSubscriptionsMark = kSlotCount + 1;
constexpr uint64_t kLeasesMark = kSlotCount + 2;

// ---- parts of both forms ----

// As runs of neighbours, each with its distance from the one before.
void AppendSlotRuns(const std::vector<Slot>& slots, std::string* out) {
  std::string runs;
  uint64_t count = 0;
  uint64_t end = 0;
  for (size_t first = 0; first < slots.size(); ++count) {
    size_t next = first + 1;
    while (next < slots.size() && slots[next] == slots[next - 1] + 1) ++next;
    AppendVarint(&runs, slots[first] - end);
    AppendVarint(&runs, next - first);
    end = uint64_t{slots[next - 1]} + 1;
    first = next;
  }
  AppendVarint(out, count);
  *out += runs;
}

bool ReadSlotRuns(Reader* in, std::vector<Slot>* out) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > kSlotCount) return false;
  uint64_t next = 0;
  for (uint64_t n = 0; n < count; ++n) {
    uint64_t gap = 0;
    uint64_t length = 0;
    if (!in->Varint(&gap) || (gap == 0 && n > 0) || gap > kSlotCount - next ||
        !in->Varint(&length) || length == 0 ||
        length > kSlotCount - next - gap) {
      return false;
    }
    next += gap;
    for (; length > 0; --length) out->push_back(static_cast<Slot>(next++));
  }
  return true;
}

auto Runs(auto& slots) { return Custom(slots, AppendSlotRuns, ReadSlotRuns); }
auto SumLayout(auto& sum) { return Seq(sum.keys, Fixed(sum.hash)); }

// ---- the table ----

void AppendServed(const std::vector<bool>& served, std::string* out) {
  std::vector<Slot> slots;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    if (served[slot]) slots.push_back(static_cast<Slot>(slot));
  }
  AppendSlotRuns(slots, out);
}

bool ReadServed(Reader* in, std::vector<bool>* served) {
  std::vector<Slot> slots;
  if (!ReadSlotRuns(in, &slots)) return false;
  served->assign(kSlotCount, false);
  for (Slot slot : slots) (*served)[slot] = true;
  return true;
}

// As runs of slots with one number, up to the last slot.
void AppendEnded(const std::vector<uint64_t>& ended, std::string* out) {
  for (size_t first = 0; first < ended.size();) {
    size_t end = first + 1;
    while (end < ended.size() && ended[end] == ended[first]) ++end;
    AppendVarint(out, end - first);
    AppendVarint(out, ended[first]);
    first = end;
  }
}

bool ReadEnded(Reader* in, std::vector<uint64_t>* ended) {
  while (ended->size() < kSlotCount) {
    uint64_t length = 0;
    uint64_t move = 0;
    if (!in->Varint(&length) || length == 0 ||
        length > kSlotCount - ended->size() || !in->Varint(&move) ||
        (!ended->empty() && ended->back() == move)) {
      return false;
    }
    ended->insert(ended->end(), length, move);
  }
  return true;
}

// What ApplySlotChange keeps: moves by their ids, each slot in one of them at
// most, and served if that says so.
bool IsSound(const SlotTable& table) {
  std::vector<bool> moving(kSlotCount);
  const auto take = [&](uint64_t move, const std::vector<Slot>& slots,
                        bool served) {
    for (Slot slot : slots) {
      if (moving[slot] || table.served[slot] != served ||
          table.ended[slot] >= move) {
        return false;
      }
      moving[slot] = true;
    }
    return !slots.empty();
  };
  uint64_t last = 0;
  for (const SlotExport& move : table.exports) {
    if (move.move <= last || !take(move.move, move.slots, !move.fenced)) {
      return false;
    }
    last = move.move;
  }
  last = 0;
  for (const SlotImport& move : table.imports) {
    if (move.move <= last || !take(move.move, move.slots, false)) return false;
    last = move.move;
  }
  return true;
}

bool HasClocks(const SlotTable& table) {
  return !table.clock_offsets.empty() ||
         std::ranges::any_of(table.exports, [](const SlotExport& move) {
           return move.fence_point.has_value();
         });
}

auto ClocksLayout(auto& table) {
  return [&table](auto io) {
    const auto point = [](auto& p) { return Seq(p.clock, Fixed(p.serial)); };
    bool has = !table.clock_offsets.empty();
    return io(has) &&
           io(If(has, Custom(table.clock_offsets, AppendEnded, ReadEnded))) &&
           std::ranges::all_of(table.exports, [&](auto& move) {
             has = move.fence_point.has_value();
             return io(has) && io(Present(has, move.fence_point, point)) &&
                    io.Require(move.fenced || !has);
           });
  };
}

constexpr auto kSlotTableLayout = [](auto& table) {
  return [&table](auto io) {
    const auto format_of = [&] {
      return HasClocks(table) ? kTableFormatWithClocks : kTableFormat;
    };
    const auto exported = [](auto& m) {
      return Seq(m.move, m.to, m.fenced, Runs(m.slots));
    };
    const auto imported = [](auto& m) {
      return Seq(m.move, m.from, m.pages, m.changes, m.cursor, m.source,
                 SumLayout(m.sum), Runs(m.slots));
    };
    uint8_t format = format_of();
    return io(Byte(format), table.function,
              Custom(table.served, AppendServed, ReadServed),
              Custom(table.ended, AppendEnded, ReadEnded),
              List(table.exports, exported, kSlotCount),
              List(table.imports, imported, kSlotCount)) &&
           io(If(format == kTableFormatWithClocks, ClocksLayout(table))) &&
           format == format_of();
  };
};

template <typename Moves>
auto FindMoveIn(const Moves& moves, uint64_t id) -> decltype(moves.data()) {
  for (const auto& move : moves) {
    if (move.move == id) return &move;
  }
  return nullptr;
}

template <typename Moves, typename Move>
void InsertById(Moves* moves, Move move) {
  const auto at =
      std::find_if(moves->begin(), moves->end(),
                   [&](const Move& other) { return other.move > move.move; });
  moves->insert(at, std::move(move));
}

template <typename Moves>
void EraseMove(Moves* moves, uint64_t id) {
  moves->erase(std::find_if(moves->begin(), moves->end(),
                            [&](const auto& move) { return move.move == id; }));
}

// ---- changes ----

constexpr auto kHandoverLayout = [](auto& handover) {
  return [&handover](auto io) {
    const uint64_t after_leases = handover.named.empty()
                                      ? handover.clocks.size()
                                      : kNamedSubscriptionsMark;
    uint64_t count = handover.leases.empty() ? after_leases : kLeasesMark;
    if (!io(Fixed(handover.fence_serial), count)) return false;
    if (count == kLeasesMark) {
      count = after_leases;
      if (!io(handover.leases, count) || handover.leases.empty()) return false;
    }
    if (count == kNamedSubscriptionsMark) {
      count = handover.clocks.size();
      if (!io(handover.named, count) || handover.named.empty()) return false;
    }
    return io.Require(count <= kSlotCount) &&
           io(Exactly(count, handover.clocks, kOneField),
              handover.subscriptions);
  };
};

// These run for each key that moves.
auto RecordsLayout(auto& records, bool attributes) {
  const auto append = [attributes](const std::vector<SlotRecord>& all,
                                   std::string* out) {
    size_t bytes = out->size() + kMaxVarintBytes;
    for (const SlotRecord& record : all) bytes += record.size() + 16;
    out->reserve(bytes);
    AppendVarint(out, all.size());
    for (const SlotRecord& record : all) {
      AppendBytes(out, record.key());
      AppendMovedValue(record.value(), attributes, out);
    }
  };
  const auto read = [attributes](Reader* in, std::vector<SlotRecord>* all) {
    uint64_t count = 0;
    if (!in->Varint(&count)) return false;
    for (; count > 0; --count) {
      absl::string_view key;
      StoredValue value;
      if (!in->Bytes(&key) || !ReadMovedValue(in, attributes, &value))
        return false;
      all->emplace_back(key, value);
    }
    return attributes == NeedAttributes(*all);
  };
  return Custom(records, append, read);
}

constexpr auto kImportPageLayout = [](auto& page) {
  return [&page](auto io) {
    bool attributes = NeedAttributes(page.records);
    bool handover = page.handover.has_value();
    return io(page.move, page.number, page.source,
              Flags(page.changes, page.cutover, attributes, handover),
              page.cursor, Fixed(page.last_version)) &&
           io(If(page.cutover, SumLayout(page.sum)),
              Present(handover, page.handover, kHandoverLayout),
              If(handover, page.now),
              RecordsLayout(page.records, attributes)) &&
           io.Require(page.cutover || !handover);
  };
};

// The tags are on disk and on the wire.
constexpr auto kSlotChangeLayout = [](auto& change) {
  // clang-format off
  return Seq(Constant(kSlotChangeFormat), OneOf(change,
    Case<AdoptSlots>(1, [](auto& c) { return Seq(c.function, Runs(c.slots)); }),
    Case<BeginExport>(2, [](auto& c) { return Seq(c.move, c.to, Runs(c.slots)); }),
    Case<Fence>(3, [](auto& c) { return Seq(c.move); }, [](auto& c) { return !c.now; }),
    Case<EndExport>(4, [](auto& c) { return Seq(c.move, c.taken); }),
    Case<BeginImport>(5, [](auto& c) { return Seq(c.move, c.from, Runs(c.slots)); }),
    Case<ImportPage>(6, kImportPageLayout),
    Case<Abandon>(7, [](auto& c) { return Seq(c.move, Runs(c.slots)); }),
    Case<Fence>(8, [](auto& c) { return Seq(c.move, Present(true, c.now, kOneField)); }),
    Case<SettleSlots>(9, [](auto& c) { return Seq(c.move, c.function, Runs(c.slots)); })));
  // clang-format on
};

// ---- the rules ----

template <typename... Parts>
absl::Status Refused(const Parts&... parts) {
  return absl::FailedPreconditionError(absl::StrCat(parts...));
}

// Makes `table` what it is after the change. After a refusal it means nothing.
struct SlotChanger {
  SlotTable* table;
  const SlotSum& sum;  // with an ImportPage
  const FencePoint& point;

  absl::Status operator()(const AdoptSlots&) const { return absl::OkStatus(); }

  absl::Status operator()(const BeginExport& change) const {
    if (table->FindExport(change.move) != nullptr) return absl::OkStatus();
    absl::Status status = CheckBegin(change.move, change.slots, true);
    if (!status.ok()) return status;
    InsertById(&table->exports,
               SlotExport{change.move, change.to, change.slots, false});
    return absl::OkStatus();
  }

  absl::Status operator()(const Fence& change) const {
    for (SlotExport& move : table->exports) {
      if (move.move != change.move) continue;
      if (!move.fenced && change.now) move.fence_point = point;
      move.fenced = true;
      Serve(move.slots, false);
      return absl::OkStatus();
    }
    return Refused("this group is not the source of move ", change.move);
  }

  absl::Status operator()(const EndExport& change) const {
    const SlotExport* const move = table->FindExport(change.move);
    if (move == nullptr) {
      if (HasEnded(change.move)) return absl::OkStatus();
      return Refused("this group is not the source of move ", change.move);
    }
    if (change.taken && !move->fenced) {
      return Refused("the slots of move ", change.move,
                     " are still served by this group");
    }
    Serve(move->slots, !change.taken);
    if (change.taken) SetClocks(move->slots, {}, 0);
    End(change.move, move->slots);
    EraseMove(&table->exports, change.move);
    return absl::OkStatus();
  }

  absl::Status operator()(const BeginImport& change) const {
    if (table->FindImport(change.move) != nullptr) return absl::OkStatus();
    absl::Status status = CheckBegin(change.move, change.slots, false);
    if (!status.ok()) return status;
    SlotImport move;
    move.move = change.move;
    move.from = change.from;
    move.slots = change.slots;
    InsertById(&table->imports, std::move(move));
    return absl::OkStatus();
  }

  absl::Status operator()(const ImportPage& page) const {
    for (SlotImport& move : table->imports) {
      if (move.move != page.move &&
          !KV739_PLANTED(H3_page_of_another_move_taken)) {
        continue;
      }
      absl::Status status = CheckPage(move, page);
      if (status.ok() && page.cutover) status = CheckCopy(page);
      if (!status.ok()) return status;
      if (page.cutover ||
          (page.changes && KV739_PLANTED(H2_serves_before_the_fence))) {
        Serve(move.slots, true);
        if (page.handover && !KV739_PLANTED(T4_offset_left_behind)) {
          SetClocks(move.slots, page.handover->clocks, point.clock);
        }
        End(move.move, move.slots);
        EraseMove(&table->imports, page.move);
        return absl::OkStatus();
      }
      ++move.pages;
      move.changes = page.changes;
      move.cursor = page.cursor;
      move.source = page.source;
      move.sum = sum;
      return absl::OkStatus();
    }
    return Refused("this group is not the destination of move ", page.move);
  }

  absl::Status operator()(const Abandon& change) const {
    const SlotImport* const move = table->FindImport(change.move);
    if (move != nullptr) {
      End(change.move, move->slots);
      EraseMove(&table->imports, change.move);
      return absl::OkStatus();
    }
    if (HasEnded(change.move)) return absl::OkStatus();
    // Given up before it began.
    absl::Status status = CheckBegin(change.move, change.slots, false);
    if (status.ok()) End(change.move, change.slots);
    return status;
  }

  absl::Status operator()(const SettleSlots& change) const {
    if (std::ranges::max(table->ended) >= change.move) return absl::OkStatus();
    const std::vector<bool> held = HeldSlots(*table);
    if (!KV739_PLANTED(M11_slot_with_two_owners)) {
      table->served.assign(kSlotCount, false);
    }
    Serve(change.slots, true);
    std::vector<Slot> without_keys;
    for (Slot slot = 0; slot < kSlotCount; ++slot) {
      if (!held[slot] || !table->served[slot]) without_keys.push_back(slot);
    }
    SetClocks(without_keys, {}, 0);
    table->ended.assign(kSlotCount, change.move);
    table->exports.clear();
    table->imports.clear();
    return absl::OkStatus();
  }

  absl::Status CheckBegin(uint64_t id, const std::vector<Slot>& slots,
                          bool served) const {
    if (slots.empty()) return Refused("move ", id, " has no slots");
    for (Slot slot : slots) {
      if (table->ended[slot] >= id) {
        return Refused("slot ", slot, " cannot be part of move ", id, ": move ",
                       table->ended[slot], " has already ended for that slot");
      }
      if (table->served[slot] != served) {
        return Refused("slot ", slot, " is ", served ? "not " : "",
                       "served by this group");
      }
    }
    for (const SlotExport& move : table->exports) {
      absl::Status status = CheckApart(move.move, move.slots, slots);
      if (!status.ok()) return status;
    }
    for (const SlotImport& move : table->imports) {
      absl::Status status = CheckApart(move.move, move.slots, slots);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  static absl::Status CheckApart(uint64_t id, const std::vector<Slot>& moving,
                                 const std::vector<Slot>& slots) {
    for (Slot slot : slots) {
      if (std::binary_search(moving.begin(), moving.end(), slot)) {
        return Refused("slot ", slot, " is already part of move ", id);
      }
    }
    return absl::OkStatus();
  }

  absl::Status CheckPage(const SlotImport& move, const ImportPage& page) const {
    if (page.number != move.pages) {
      return Refused("got page ", page.number, " of move ", move.move,
                     ", expected page ", move.pages);
    }
    if (page.source < move.source && !KV739_PLANTED(H1_older_page_taken)) {
      return Refused("page ", page.number, " of move ", move.move,
                     " was read at index ", page.source.value(),
                     ", but the previous page at index ", move.source.value());
    }
    if (move.changes ? !page.changes && !page.cutover : page.cutover) {
      return Refused("page ", page.number, " of move ", move.move,
                     " is out of sequence with the end of the initial copy");
    }
    if (page.cursor.size() > sizeof(Slot) + kMaxStoredKeyBytes ||
        page.last_version > kMaxForeignVersion ||
        (page.handover && page.handover->clocks.size() != move.slots.size())) {
      return Refused("page ", page.number, " of move ", move.move,
                     " exceeds the limits");
    }
    for (const SlotRecord& record : page.records) {
      const Slot slot = SlotOf(table->function, record.key());
      if (!std::binary_search(move.slots.begin(), move.slots.end(), slot)) {
        return Refused("page ", page.number, " of move ", move.move,
                       " has a key of slot ", slot);
      }
      if (record.key().size() > kMaxStoredKeyBytes ||
          record.value().bytes.size() > kMaxValueBytes ||
          record.value().version > kMaxForeignVersion) {
        return Refused("page ", page.number, " of move ", move.move,
                       " has a key or value that exceeds the size limits");
      }
    }
    return absl::OkStatus();
  }

  absl::Status CheckCopy(const ImportPage& page) const {
    if (sum == page.sum || KV739_PLANTED(H1_copy_not_compared)) {
      return absl::OkStatus();
    }
    return absl::DataLossError(absl::StrCat(
        "move ", page.move, " copied ", kv::Counted(sum.keys, "key"),
        ", but the source group has ", page.sum.keys,
        sum.keys == page.sum.keys ? " with a different checksum" : "",
        "; the move is aborted and the slots stay in the source group"));
  }

  void Serve(const std::vector<Slot>& slots, bool served) const {
    for (Slot slot : slots) table->served[slot] = served;
  }
  // The slots' clocks go on from `clocks`; without any, they are the group's.
  void SetClocks(const std::vector<Slot>& slots,
                 const std::vector<Millis>& clocks, Millis now) const {
    std::vector<uint64_t>& offsets = table->clock_offsets;
    offsets.resize(kSlotCount);
    for (size_t n = 0; n < slots.size(); ++n) {
      offsets[slots[n]] = clocks.empty() ? 0 : clocks[n] - now;
    }
    if (std::ranges::count(offsets, 0) == kSlotCount) offsets.clear();
  }
  void End(uint64_t id, const std::vector<Slot>& slots) const {
    for (Slot slot : slots) table->ended[slot] = id;
  }
  bool HasEnded(uint64_t id) const {
    return std::find(table->ended.begin(), table->ended.end(), id) !=
           table->ended.end();
  }
};

}  // namespace

const SlotExport* SlotTable::FindExport(uint64_t move) const {
  return FindMoveIn(exports, move);
}

const SlotImport* SlotTable::FindImport(uint64_t move) const {
  return FindMoveIn(imports, move);
}

SlotTable WithDowntime(SlotTable table, Millis ms) {
  table.clock_offsets.resize(kSlotCount);
  for (Slot slot = 0; slot < kSlotCount; ++slot) {
    if (table.served[slot]) table.clock_offsets[slot] += ms;
  }
  if (std::ranges::count(table.clock_offsets, 0) == kSlotCount)
    table.clock_offsets.clear();
  return table;
}

void AppendHandover(const Handover& handover, std::string* out) {
  Append(out, kHandoverLayout(handover));
}

bool ReadHandover(Reader* in, Handover* out) {
  return Read(in, kHandoverLayout(*out));
}

bool NeedAttributes(const std::vector<SlotRecord>& records) {
  return std::ranges::any_of(records, [](const SlotRecord& record) {
    return NeedsAttributes(record.value());
  });
}

std::vector<bool> HeldSlots(const SlotTable& table) {
  std::vector<bool> held = table.served;
  for (const SlotExport& move : table.exports) {
    for (const Slot slot : move.slots) held[slot] = true;
  }
  return held;
}

SlotTable NewSlotTable(const AdoptSlots& adopted) {
  SlotTable table;
  table.function = adopted.function;
  table.served.assign(kSlotCount, false);
  table.ended.assign(kSlotCount, 0);
  for (Slot slot : adopted.slots) table.served[slot] = true;
  return table;
}

std::string EncodeSlotTable(const SlotTable& table) {
  std::string out = Encode(table, kSlotTableLayout);
  AppendFixed64(&out, XXH3_64bits(out.data(), out.size()));
  return out;
}

absl::StatusOr<SlotTable> DecodeSlotTable(absl::string_view bytes) {
  SlotTable table;
  uint64_t checksum = 0;
  if (bytes.size() >= kTableChecksumBytes) {
    const absl::string_view body =
        bytes.substr(0, bytes.size() - kTableChecksumBytes);
    Reader in(body);
    if (Reader(bytes.substr(body.size())).Fixed64(&checksum) &&
        checksum == XXH3_64bits(body.data(), body.size()) &&
        Read(&in, kSlotTableLayout(table)) && in.done() && IsSound(table)) {
      return table;
    }
  }
  return absl::DataLossError("corrupt or malformed slot table");
}

std::string EncodeSlotChange(const SlotChange& change) {
  return Encode(change, kSlotChangeLayout);
}

absl::StatusOr<SlotChange> DecodeSlotChange(absl::string_view bytes) {
  if (bytes.empty() || bytes[0] != kSlotChangeFormat) {
    return absl::InvalidArgumentError("slot change has an unknown format");
  }
  auto change = Decode<SlotChange>(bytes, kSlotChangeLayout);
  if (!change) return absl::InvalidArgumentError("malformed slot change");
  return *std::move(change);
}

absl::StatusOr<SlotTable> ApplySlotChange(const SlotTable* table,
                                          const SlotChange& change,
                                          const SlotSum& sum,
                                          const FencePoint& point) {
  SlotTable after;
  if (table != nullptr) {
    after = *table;
  } else if (const auto* const adopted = std::get_if<AdoptSlots>(&change)) {
    after = NewSlotTable(*adopted);
  } else if (const auto* const settle = std::get_if<SettleSlots>(&change)) {
    after = NewSlotTable({settle->slots, settle->function});
  } else {
    return Refused("the group has no slot table");
  }
  absl::Status status = std::visit(SlotChanger{&after, sum, point}, change);
  if (!status.ok()) return status;
  // Other groups may lag, so only this group's own table can be checked.
  KV739_KV_CHECK(
      IsSound(after),
      "a slot is in two moves, or is served against the state of its move");
  return after;
}

void ServedSlots::Unsettle() {
  const uint64_t generation = generation_.load(std::memory_order_relaxed);
  generation_.store(generation | 1, std::memory_order_release);
}

void ServedSlots::Set(const SlotTable* table) {
  Unsettle();
  if (table != nullptr) {
    function_.store(table->function, std::memory_order_relaxed);
  }
  for (size_t n = 0; n < words_.size(); ++n) {
    uint64_t word = ~uint64_t{0};
    for (size_t bit = 0; table != nullptr && bit < 64; ++bit) {
      if (!table->served[64 * n + bit]) word &= ~(uint64_t{1} << bit);
    }
    words_[n].store(word, std::memory_order_release);
  }
  generation_.store(generation_.load(std::memory_order_relaxed) + 1,
                    std::memory_order_release);
}

}  // namespace kv739::kv
