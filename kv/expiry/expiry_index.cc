#include "kv/expiry/expiry_index.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "kv/format/records.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {

absl::StatusOr<ClockState> ReadClock(const View& view, raft::GroupId group,
                                     raft::Index applied) {
  const auto record = ReadNumberPair(view, group, MetaRecord::kClock);
  if (!record.ok()) return record.status();
  if (!*record) return ClockState();
  return ClockState{(*record)->first, (*record)->second != 0, applied};
}

void WriteClock(raft::GroupId group, const ClockState& clock, Batch* batch) {
  batch->Put(MetaRecordKey(group, MetaRecord::kClock),
             EncodeNumberPair({clock.now, clock.has_expiries ? 1 : 0}));
}

std::string ExpiryKey(raft::GroupId group, uint32_t slot, Millis expiry,
                      absl::string_view key) {
  std::string whole = SpaceBegin(group, Space::kExpiries);
  AppendBigEndian16(&whole, static_cast<uint16_t>(slot));
  AppendBigEndian64(&whole, expiry);
  whole.append(key.data(), key.size());
  return whole;
}

bool ParseExpiryKey(absl::string_view whole, Slot* slot, Millis* expiry,
                    absl::string_view* key) {
  constexpr size_t kBefore = 8 + 1;  // group, space
  Reader in(absl::ClippedSubstr(whole, kBefore));
  uint8_t high = 0;
  uint8_t low = 0;
  if (!in.Byte(&high) || !in.Byte(&low) || !in.BigEndian64(expiry))
    return false;
  *slot = static_cast<Slot>(high << 8 | low);
  *key = in.rest();
  return true;
}

absl::StatusOr<Millis> FindDueKeys(const View& view, raft::GroupId group,
                                   const DueSearch& search, size_t limit,
                                   std::vector<Expire::Key>* keys) {
  // Both bounds keep the cursor away from the tombstones of expired keys.
  const std::string begin = ExpiryKey(group, search.slot, search.from);
  const std::unique_ptr<Cursor> at = view.NewCursor(
      begin, ExpiryKey(group, search.slot, kLeaseMark), CacheUse::kFill);
  for (at->Seek(begin); at->Valid(); at->Next()) {
    Slot slot = 0;
    Millis expiry = 0;
    absl::string_view key;
    if (!ParseExpiryKey(at->key(), &slot, &expiry, &key)) {
      return Damaged(group, "expiry index");
    }
    if (expiry >= search.now || keys->size() >= limit) return expiry;
    keys->push_back({std::string(key), expiry});
  }
  if (!at->status().ok()) return at->status();
  return kNoExpiry;
}

absl::Status FindDueKeys(const View& view, raft::GroupId group,
                         absl::Span<const DueSearch> searches, size_t limit,
                         std::vector<Expire::Key>* keys,
                         std::vector<Millis>* next) {
  // A cursor costs much more than a step, and a leader begins by searching all
  // slots from their start. So one cursor passes over the empty ones of a run.
  while (!searches.empty() && keys->size() < limit) {
    size_t count = 1;
    while (count < searches.size() && searches[count - 1].from == 0 &&
           searches[count].from == 0 &&
           searches[count].slot == searches[count - 1].slot + 1) {
      ++count;
    }
    const absl::Span<const DueSearch> run = searches.first(count);
    searches.remove_prefix(count);
    const std::unique_ptr<Cursor> ahead =
        count == 1 ? nullptr
                   : view.NewCursor(ExpiryKey(group, run.front().slot),
                                    ExpiryKey(group, run.back().slot + 1),
                                    CacheUse::kFill);
    bool is_behind = true;
    for (const DueSearch& search : run) {
      if (keys->size() >= limit) break;
      if (ahead != nullptr) {
        if (is_behind) ahead->Seek(ExpiryKey(group, search.slot));
        if (!ahead->status().ok()) return ahead->status();
        is_behind =
            ahead->Valid() && ahead->key() < ExpiryKey(group, search.slot + 1);
      }
      const absl::StatusOr<Millis> left =
          is_behind ? FindDueKeys(view, group, search, limit, keys) : kNoExpiry;
      if (!left.ok()) return left.status();
      next->push_back(*left);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<SweepExpiries> FindStaleExpiries(
    const View& view, raft::GroupId group, SlotFunction function,
    std::optional<std::string>* from) {
  constexpr size_t kMaxReadBytes = 1 << 20;
  const std::string begin =
      std::max(*std::exchange(*from, std::nullopt), ExpiryKey(group, 0));
  const std::unique_ptr<Cursor> at =
      view.NewCursor(begin, ExpiryKey(group, kSlotCount), CacheUse::kFill);
  SweepExpiries stale;
  std::string data_key;
  std::string record;
  at->Seek(begin);
  for (size_t count = 0, bytes = 0;
       at->Valid() && count < kMaxExpiredKeys && bytes < kMaxReadBytes;
       at->Next(), ++count) {
    Slot slot = 0;
    Millis expiry = 0;
    absl::string_view key;
    if (!ParseExpiryKey(at->key(), &slot, &expiry, &key)) {
      return Damaged(group, "expiry index");
    }
    SetDataKey(group, function, key, &data_key);
    const auto value = ReadValue(view, group, data_key, &record);
    if (!value.ok()) return value.status();
    bytes += value->bytes.size();
    if (value->expiry != (expiry & ~kLeaseMark))
      stale.keys.push_back({std::string(key), expiry});
  }
  if (!at->status().ok()) return at->status();
  if (at->Valid()) from->emplace(at->key());
  return stale;
}

}  // namespace kv739::kv
