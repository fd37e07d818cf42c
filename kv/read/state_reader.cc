#include "kv/read/state_reader.h"

#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "kv/format/records.h"
#include "kv/format/stored_value.h"
#include "kv/read/joined_hash.h"
#include "kv/slots/slot_page.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::kv {
namespace {

Value NotServed() {
  Value value;
  value.served = KV739_PLANTED(H2_answers_empty_instead_of_refusing);
  return value;
}

Value ValueOf(const StoredValue& stored, std::string bytes) {
  return {stored.ItemAt(0).WithValue(std::move(bytes)), true, stored.exists()};
}

}  // namespace

StateReader::StateReader(Engine* engine, raft::GroupId group)
    : engine_(engine), group_(group), meta_key_(MetaKey(group)) {}

// Calls `visit(n, value)` for each key in order. The value is null unless
// `read` has read it from a slot that is served, and `decode`, which is called
// like DecodeValueRecord(), has accepted it.
template <typename Decode, typename Visit>
void StateReader::ReadMany(absl::Span<const absl::string_view> keys,
                           void (Engine::*read)(absl::Span<KeyRead>) const,
                           Decode decode, Visit visit) const {
  const uint64_t generation = served_.generation();
  const SlotFunction function = served_.function();
  // Taken, because a visitor may read again on this thread.
  thread_local std::vector<std::string> spare_keys;
  std::vector<std::string> data_keys = std::exchange(spare_keys, {});
  data_keys.resize(kMaxReadTogether);
  absl::InlinedVector<PinnableValue, kMaxReadTogether> records(keys.size());
  absl::InlinedVector<KeyRead, kMaxReadTogether> reads(keys.size());
  for (size_t n = 0; n < keys.size(); ++n) {
    SetDataKey(group_, function, keys[n], &data_keys[n]);
    reads[n] = {{data_keys[n], HashKey(data_keys[n])}, &records[n]};
  }
  if (generation % 2 == 0) (engine_->*read)(absl::MakeSpan(reads));
  for (size_t n = 0; n < keys.size(); ++n) {
    StoredValue stored;
    const bool plain =
        reads[n].done &&
        (generation == 0 || served_.Has(SlotOf(function, keys[n]))) &&
        served_.generation() == generation &&
        (!reads[n].found || decode(data_keys[n], records[n].bytes(), &stored));
    visit(n, plain ? &stored : nullptr);
  }
  spare_keys = std::move(data_keys);
}

// Slots and value of one moment.
absl::StatusOr<Value> StateReader::GetAsServed(absl::string_view key,
                                               bool joins_hash) const {
  const std::unique_ptr<View> view = engine_->NewView();
  const absl::StatusOr<std::shared_ptr<const SlotTable>> slots =
      ReadSlotTable(*view, group_);
  if (!slots.ok()) return slots.status();
  const SlotFunction function =
      *slots != nullptr ? (*slots)->function : SlotFunction::kHash;
  const Slot slot = SlotOf(function, key);
  if (*slots != nullptr && !(*slots)->served[slot]) return NotServed();
  absl::StatusOr<Value> value = GetFrom(*view, function, key);
  if (!value.ok() || !joins_hash) return value;
  StoredValue stored{value->version, value->value, value->expiry, value->type};
  std::string joined;
  absl::Status status = JoinHash(*view, group_, slot, key, &stored, &joined);
  if (!status.ok()) return status;
  return stored.type == value->type ? value
                                    : ValueOf(stored, std::move(joined));
}

absl::StatusOr<Value> StateReader::GetJoined(absl::string_view key) const {
  return GetAsServed(key, /*joins_hash=*/true);
}

void StateReader::JoinReturned(absl::string_view key, bool replaced,
                               Item* item) const {
  StoredValue stored{item->version, item->value, item->expiry, item->type};
  std::string joined;
  JoinEarlierHash(*engine_->NewView(), group_, key, replaced, &stored, &joined)
      .IgnoreError();
  if (std::exchange(item->type, stored.type) != stored.type) {
    item->value = std::move(joined);
  }
}

// `store`: an engine or a view.
template <typename Store>
absl::StatusOr<Value> StateReader::GetFrom(const Store& store,
                                           SlotFunction function,
                                           absl::string_view key) const {
  std::string data_key;
  SetDataKey(group_, function, key, &data_key);
  std::string record;
  const absl::StatusOr<StoredValue> stored =
      ReadValue(store, group_, data_key, &record);
  if (!stored.ok()) return stored.status();
  record.erase(0, record.size() - stored->bytes.size());
  return ValueOf(*stored, std::move(record));
}

absl::StatusOr<Value> StateReader::Get(absl::string_view key) const {
  while (true) {
    const uint64_t generation = served_.generation();
    if (generation != 0) [[unlikely]] {
      if (generation % 2 != 0) {
        KV739_PROBE(kv_read_during_a_snapshot_installation);
        return GetAsServed(key, /*joins_hash=*/false);
      }
      if (!served_.Has(SlotOf(served_.function(), key)) &&
          !KV739_PLANTED(R7_read_by_old_owner)) {
        return NotServed();
      }
    }
    absl::StatusOr<Value> value = GetFrom(*engine_, served_.function(), key);
    if (served_.generation() == generation) [[likely]]
      return value;
  }
}

void StateReader::GetTogether(
    absl::Span<const absl::string_view> keys,
    absl::FunctionRef<void(absl::StatusOr<Value>)> take) const {
  if (keys.size() < kMinPrefetched) {
    for (const absl::string_view key : keys) take(Get(key));
    return;
  }
  ReadMany(keys, &Engine::ReadTogether, DecodeValueRecord,
           [&](size_t n, const StoredValue* stored) {
             // Get() knows what to say of moved slots and of damage.
             take(stored != nullptr
                      ? ValueOf(*stored, std::string(stored->bytes))
                      : Get(keys[n]));
           });
}

void StateReader::GetCached(absl::Span<const absl::string_view> keys,
                            absl::FunctionRef<void(absl::StatusOr<Value>)> take,
                            absl::FunctionRef<void(Deferral)> defer,
                            size_t* huge_budget) const {
  Deferral why = Deferral::kNotCached;
  const auto decode = [&](absl::string_view key, absl::string_view record,
                          StoredValue* stored) {
    if (record.size() >= kHugeValueBytes) {
      if (huge_budget == nullptr || record.size() > *huge_budget) {
        why = Deferral::kHugeValue;
        return false;
      }
      *huge_budget -= record.size();
    }
    return DecodeValueRecord(key, record, stored);
  };
  ReadMany(keys, &Engine::ReadCached, decode,
           [&](size_t /*n*/, const StoredValue* stored) {
             if (stored != nullptr)
               return take(ValueOf(*stored, std::string(stored->bytes)));
             defer(std::exchange(why, Deferral::kNotCached));
           });
}

void StateReader::PeekAtCached(
    absl::Span<const absl::string_view> keys,
    absl::FunctionRef<void(const StoredValue*)> visit) const {
  ReadMany(
      keys, &Engine::ReadCached,
      [](absl::string_view /*key*/, absl::string_view record,
         StoredValue* stored) { return PeekAtValueRecord(record, stored); },
      [visit](size_t /*n*/, const StoredValue* stored) { visit(stored); });
}

absl::StatusOr<Version> StateReader::StoredLastVersion() const {
  std::string record;
  const absl::StatusOr<bool> found = engine_->Get(meta_key_, &record);
  const absl::StatusOr<Meta> meta = ReadMeta(group_, found, record);
  if (!meta.ok()) return meta.status();
  return meta->last_version;
}

absl::Status StateReader::Scan(const View& view, const ScanRequest& request,
                               ScanPage* page) const {
  const auto table = SlotsIn(view);
  if (!table.ok()) return table.status();
  return ScanGroup(view, group_, table->get(), request, page);
}

absl::StatusOr<raft::LogPosition> StateReader::durable() const {
  std::string record;
  absl::StatusOr<bool> found = engine_->GetDurable(meta_key_, &record);
  absl::StatusOr<Meta> meta = ReadMeta(group_, found, record);
  if (!meta.ok()) return meta.status();
  return meta->applied;
}

}  // namespace kv739::kv
