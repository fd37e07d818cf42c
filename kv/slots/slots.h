// Which slots a group serves: a part of its replicated state, changed by its
// log alone. The cluster map only says where to ask.
//
// A move takes slots from group S to group D. Its course in the two logs:
//
//   S  BeginExport   writes of the slots leave change records from here on
//   D  BeginImport   whatever D has of the slots is deleted
//   D  ImportPage    records of S, many times: first all keys, then the changes
//   S  Fence         S serves the slots no more
//   D  ImportPage with `cutover`, the last changes, and what S had: from this
//      entry on D serves the slots. It decides. If D has anything else than S
//      had, it is an Abandon.
//   S  EndExport     the data goes, once the map has the new owner
//
// Or, up to the deciding entry,
//   D  Abandon       D deletes what it has got. It decides as well.
//   S  EndExport     S serves the slots again, once the map has no such move
//                    and S as their owner
//
// Of ImportPage with cutover and Abandon the first one in D's log counts. S
// never lifts its fence by itself.
//
// A group of the first release has no table until Adopt; until then it serves
// whatever the map sends to it.
//
// Values and pure functions, no threads; ServedSlots says what it allows.
#ifndef KV739_KV_SLOTS_H_
#define KV739_KV_SLOTS_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/format/control.h"
#include "kv/format/stored_value.h"
#include "kv/slots/slot_sum.h"
#include "raft/types.h"

namespace kv739::kv {

// ---- what a group knows ----

// The source at its fence; from feature level 5 on.
struct FencePoint {
  Millis clock = 0;    // the group's
  Version serial = 0;  // above that of every write to the slots
  bool operator==(const FencePoint&) const = default;
};
struct SlotExport {
  uint64_t move = 0;
  raft::GroupId to;
  std::vector<Slot> slots;  // sorted
  bool fenced = false;
  std::optional<FencePoint> fence_point = {};
  bool operator==(const SlotExport&) const = default;
};
struct SlotImport {
  uint64_t move = 0;
  raft::GroupId from;
  std::vector<Slot> slots;  // sorted
  // What has been taken: the next page has the number `pages`, begins at
  // `cursor` and comes from a state of S that is no older than `source`.
  uint64_t pages = 0;
  bool changes = false;  // all keys are there; pages are of changes now
  std::string cursor;    // see SlotPageRequest
  raft::Index source;
  SlotSum sum;  // of the keys that are there
  bool operator==(const SlotImport&) const = default;
};

struct SlotTable {
  SlotFunction function = SlotFunction::kHash;  // that of the cluster
  std::vector<bool> served;                     // kSlotCount
  // The newest move that has ended here, for each slot: older ones count no
  // more, whoever still speaks of them.
  std::vector<uint64_t> ended;      // kSlotCount
  std::vector<SlotExport> exports;  // by move
  std::vector<SlotImport> imports;  // by move
  // A slot's clock is the group's plus its offset, modulo 2^64. Empty if all
  // are 0, otherwise kSlotCount.
  std::vector<uint64_t> clock_offsets = {};
  bool operator==(const SlotTable&) const = default;

  const SlotExport* FindExport(uint64_t move) const;
  const SlotImport* FindImport(uint64_t move) const;
};

// `table` may be null.
inline Millis SlotClock(const SlotTable* table, Slot slot, Millis group_clock) {
  if (table == nullptr || table->clock_offsets.empty()) return group_clock;
  return group_clock + table->clock_offsets[slot];
}
// Advances the clocks of the served slots.
SlotTable WithDowntime(SlotTable table, Millis ms);

// The record in the group's meta space. DATA_LOSS for anything that Encode does
// not make.
std::string EncodeSlotTable(const SlotTable& table);
absl::StatusOr<SlotTable> DecodeSlotTable(absl::string_view bytes);

// ---- changes of it, in the group's log ----

// The first of all: the slots that the map gave to the group before any moved.
// Nothing when there is a table.
struct AdoptSlots {
  std::vector<Slot> slots;  // sorted
  SlotFunction function = SlotFunction::kHash;
};
// Of a group that serves these slots, and has had no others.
SlotTable NewSlotTable(const AdoptSlots& adopted);
struct BeginExport {
  uint64_t move = 0;
  raft::GroupId to;
  std::vector<Slot> slots;
};
struct Fence {
  uint64_t move = 0;
  std::optional<Millis> now = {};  // from feature level 5 on
};
struct EndExport {
  uint64_t move = 0;
  bool taken = false;
};
struct BeginImport {
  uint64_t move = 0;
  raft::GroupId from;
  std::vector<Slot> slots;
};
// A key as S has it.
class SlotRecord {
 public:
  // Copies both. The value does not exist if the key was deleted.
  SlotRecord(absl::string_view key, const StoredValue& value)
      : key_(key), bytes_(value.bytes), attributes_(value) {
    attributes_.bytes = {};
  }
  const std::string& key() const { return key_; }
  StoredValue value() const {
    StoredValue value = attributes_;
    value.bytes = bytes_;
    return value;
  }
  size_t size() const { return key_.size() + bytes_.size(); }
  bool operator==(const SlotRecord&) const = default;

 private:
  std::string key_;
  std::string bytes_;
  StoredValue attributes_;
};
// What goes along with the slots of a source that has a FencePoint.
struct Handover {
  Version fence_serial = 0;
  std::vector<Millis> clocks;  // of the move's slots, at the fence
  std::vector<Subscribe> subscriptions;
  std::vector<HoldFeed> named = {};      // from feature level 6 on
  std::vector<Expire::Key> leases = {};  // see kv/slots/lease_index.h
};
void AppendHandover(const Handover& handover, std::string* out);
bool ReadHandover(Reader* in, Handover* out);
bool NeedAttributes(const std::vector<SlotRecord>& records);

struct ImportPage {
  uint64_t move = 0;
  uint64_t number = 0;
  raft::Index source;  // applied index of the state that the page shows
  std::vector<SlotRecord> records;
  // Where the next one begins.
  bool changes = false;
  std::string cursor;
  // The last one: all that S had when it was fenced. `last_version` is S's, and
  // `sum` is what its members have counted.
  bool cutover = false;
  Version last_version = 0;
  SlotSum sum;
  std::optional<Handover> handover = {};
  Millis now = 0;  // the destination's clock, with a handover
};
struct Abandon {
  uint64_t move = 0;
  // Of the move. They are needed when it is given up before BeginImport, so
  // that a late one finds that the move has ended.
  std::vector<Slot> slots;
};
// Ends a recovery, whatever the table said: the group serves exactly `slots`,
// and all moves up to `move` have ended. A slot whose keys it does not have
// begins empty. From feature level 6 on.
struct SettleSlots {
  uint64_t move = 0;
  std::vector<Slot> slots;  // sorted
  SlotFunction function = SlotFunction::kHash;
};
// The slots whose keys the group has: it serves them, or has fenced them.
std::vector<bool> HeldSlots(const SlotTable& table);

using SlotChange = std::variant<AdoptSlots, BeginExport, Fence, EndExport,
                                BeginImport, ImportPage, Abandon, SettleSlots>;

// Command::value of kSlots. Begins with a version byte. INVALID_ARGUMENT for
// anything that Encode does not make.
std::string EncodeSlotChange(const SlotChange& change);
absl::StatusOr<SlotChange> DecodeSlotChange(absl::string_view bytes);

// The table after the change. OK with an unchanged table for one that has been
// made already, but for pages; FAILED_PRECONDITION with a sentence for people
// when it is refused: no table, no slots, a move that has ended for one of the
// slots or is not known, a slot that is not served (export) or is served or in
// another move (both), EndExport{taken} without a fence. Of pages: one out of
// turn, also one that was taken already; one from an older state than the last
// one; one with keys of other slots or beyond the limits; cutover before all
// keys are there. DATA_LOSS for a cutover that would leave out keys, or add
// some. `table` null: there is none. `sum`: of the keys that came by the move,
// with an ImportPage. `point`: the group now, for a change with a time. What
// happens to the data is the state machine's.
absl::StatusOr<SlotTable> ApplySlotChange(const SlotTable* table,
                                          const SlotChange& change,
                                          const SlotSum& sum = {},
                                          const FencePoint& point = {});

// ---- for readers on other threads ----

// Which slots the applied state serves. One thread changes it, any thread
// reads. A read of a key is good if the slot was served and generation() was
// the same, and even, before and after it.
class ServedSlots {
 public:
  // Without a table a group serves all slots that are asked of it.
  ServedSlots() {
    for (std::atomic<uint64_t>& word : words_) word.store(~uint64_t{0});
  }
  ServedSlots(const ServedSlots&) = delete;
  ServedSlots& operator=(const ServedSlots&) = delete;

  bool Has(Slot slot) const {
    return (words_[slot / 64].load(std::memory_order_acquire) >> (slot % 64)) &
           1;
  }
  // As the newest table says; that of a cluster does not change.
  SlotFunction function() const {
    return function_.load(std::memory_order_relaxed);
  }
  // 0: there has been no table. Odd: it is changing, ask the engine.
  uint64_t generation() const {
    return generation_.load(std::memory_order_acquire);
  }
  // These are the applying thread's.
  // Once the engine has the batch. Null: there is no table.
  void Set(const SlotTable* table);
  // Before the engine gets another state: odd until the next Set().
  void Unsettle();

 private:
  std::array<std::atomic<uint64_t>, kSlotCount / 64> words_;
  std::atomic<uint64_t> generation_{0};
  std::atomic<SlotFunction> function_{SlotFunction::kHash};
};

}  // namespace kv739::kv

#endif  // KV739_KV_SLOTS_H_
