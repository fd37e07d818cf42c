#include "kv/transaction/part_read.h"

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "kv/format/records.h"
#include "kv/read/joined_hash.h"
#include "kv/transaction/evaluation.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

// Enough for the comparisons and both branches, also if each fails at its end.
constexpr size_t kMostJoinedBytes =
    kMaxTransactionBytes + 5 * size_t{kMaxValueBytes};

using Lookups = absl::InlinedVector<KeyRead, kMaxReadTogether>;

// Reads those of the first keys that are in memory, so that their cache misses
// overlap. The result is valid until this thread's next call.
Lookups LookUp(const AppliedState& state, SlotFunction function,
               absl::Span<const absl::string_view> keys,
               PinnableValue* records) {
  thread_local std::array<std::string, kMaxReadTogether> data_keys;
  Lookups reads(std::min(keys.size(), kMaxReadTogether));
  for (size_t n = 0; n < reads.size(); ++n) {
    SetDataKey(state.group, function, keys[n], &data_keys[n]);
    reads[n] = {{data_keys[n], HashKey(data_keys[n])}, &records[n]};
  }
  state.engine.ReadCached(absl::MakeSpan(reads));
  return reads;
}

// Waits for the disk if the lookup has not found out.
absl::StatusOr<StoredValue> FinishLookup(const AppliedState& state,
                                         const KeyRead& read) {
  const absl::StatusOr<bool> found =
      read.done ? read.found : state.engine.Read(read.key, read.value);
  if (!found.ok()) return found.status();
  StoredValue value;
  if (*found && !DecodeValueRecord(read.key.bytes, read.value->bytes(), &value))
    return Damaged(state.group, "value");
  return value;
}

}  // namespace

Visibility VisibilityOf(absl::string_view key, const StoredValue& value,
                        const Intents& intents, Millis applied_clock,
                        const ReadTime& time) {
  if (!time.passes_intents && intents.Blocks({key, false}) &&
      !KV739_PLANTED(X6_get_passes_intent)) {
    return Visibility::kHasIntent;
  }
  if (!value.IsDue(std::max(applied_clock, time.now)))
    return Visibility::kVisible;
  if (intents.Blocks({key, true})) return Visibility::kDueAndHeld;
  return value.IsDue(applied_clock) ? Visibility::kExpired : Visibility::kDue;
}

absl::StatusOr<PartRead> ReadPart(const AppliedState& state,
                                  const Transaction& part,
                                  const ReadTime& time) {
  std::vector<absl::string_view> keys;  // each once
  absl::flat_hash_map<absl::string_view, size_t> positions;
  positions.reserve(part.size());
  keys.reserve(part.size());
  ForEachKeyOf(part, [&](absl::string_view key, Role, const Step*) {
    if (positions.try_emplace(key, keys.size()).second) keys.push_back(key);
  });
  const SlotFunction function =
      state.slots != nullptr ? state.slots->function : SlotFunction::kHash;
  std::vector<PinnableValue> records(keys.size());
  std::vector<KeyState> states(keys.size());
  PartRead read;
  Lookups lookups;
  size_t bytes = 0;
  for (size_t n = 0; n < keys.size(); ++n) {
    const absl::string_view key = keys[n];
    const Slot slot = SlotOf(function, key);
    read.served = state.slots == nullptr || state.slots->served[slot];
    if (!read.served) return read;
    if (n % kMaxReadTogether == 0) {
      lookups =
          LookUp(state, function, absl::MakeSpan(keys).subspan(n), &records[n]);
    }
    const KeyRead& lookup = lookups[n % kMaxReadTogether];
    const auto give_up = [&] {
      read.cold = std::vector<std::string>(
          keys.begin() + static_cast<ptrdiff_t>(n), keys.end());
      return read;
    };
    if (!lookup.done && !time.waits_for_disk) return give_up();
    absl::StatusOr<StoredValue> value = FinishLookup(state, lookup);
    if (!value.ok()) return value.status();
    if (!time.waits_for_disk && time.joins_hashes &&
        MayJoinHash(value->type, value->bytes)) {
      return give_up();
    }
    const Millis applied = SlotClock(state.slots, slot, state.clock);
    const Millis now =
        SlotClock(state.slots, slot, std::max(time.now, state.clock));
    const Visibility visibility = VisibilityOf(
        key, *value, state.intents, applied, {now, time.passes_intents});
    if (visibility > Visibility::kExpired) {
      read.wait = visibility;
      return read;
    }
    bytes += value->bytes.size();
    if (bytes > kMaxTransactionDataBytes) {
      read.outcome = TooMuchData();
      return read;
    }
    // A missing key may have been created and removed meanwhile.
    const Version version =
        value->exists() ? value->version : state.last_removed;
    const bool expired = visibility == Visibility::kExpired;
    const char* const kind = expired ? "2" : value->exists() ? "1" : "";
    read.digest += HashValue(key, {version, kind, value->expiry});
    if (expired) *value = {};
    states[n] = {*value, now};
  }
  std::string joined;
  size_t joined_bytes = 0;
  absl::Status status;
  read.outcome = EvaluatePart(
      part,
      [&](absl::string_view key, bool shown) {
        KeyState one = states[positions.at(key)];
        if (shown && time.joins_hashes && joined_bytes <= kMostJoinedBytes &&
            one.value.type == ValueType::kLargeHash) {
          joined.clear();
          status.Update(JoinHash(*state.engine.NewView(), state.group,
                                 SlotOf(function, key), key, &one.value,
                                 &joined));
          joined_bytes += joined.size();
        }
        one.wrong_type =
            shown && time.joins_hashes && IsCollection(one.value.type);
        return one;
      },
      0);
  if (!status.ok()) return status;
  return read;
}

}  // namespace kv739::kv
