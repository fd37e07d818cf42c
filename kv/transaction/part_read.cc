#include "kv/transaction/part_read.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/format/records.h"
#include "kv/read/joined_hash.h"
#include "kv/transaction/evaluation.h"
#include "raft/planted.h"

namespace kv739::kv {

// Enough for the comparisons and both branches, also if each fails at its end.
constexpr size_t kMostJoinedBytes =
    kMaxTransactionBytes + 5 * size_t{kMaxValueBytes};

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
  const std::vector<KeyUse> keys = KeysOf(part);
  const SlotFunction function =
      state.slots != nullptr ? state.slots->function : SlotFunction::kHash;
  std::vector<std::string> records(keys.size());
  std::vector<KeyState> states(keys.size());
  PartRead read;
  std::string data_key;
  size_t bytes = 0;
  for (size_t n = 0; n < keys.size(); ++n) {
    const absl::string_view key = keys[n].key;
    const Slot slot = SlotOf(function, key);
    read.served = state.slots == nullptr || state.slots->served[slot];
    if (!read.served) return read;
    SetDataKey(state.group, function, key, &data_key);
    absl::StatusOr<StoredValue> value =
        ReadValue(state.engine, state.group, data_key, &records[n]);
    if (!value.ok()) return value.status();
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
        const auto at = absl::c_partition_point(
            keys, [key](const KeyUse& use) { return use.key < key; });
        KeyState one = states[at - keys.begin()];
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
