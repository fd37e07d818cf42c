// Reads a part of a transaction without a log entry, or one key that has an
// intent or whose time is up.
#ifndef KV739_KV_TRANSACTION_PART_READ_H_
#define KV739_KV_TRANSACTION_PART_READ_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/format/control.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "kv/transaction/intents.h"

namespace kv739::kv {

// When and how a read takes place.
struct ReadTime {
  Millis now = 0;  // the group's clock, as far as the replica knows
  bool passes_intents = false;  // a stale read
  bool joins_hashes = false;    // see kv/read/joined_hash.h
  bool waits_for_disk = true;   // otherwise see PartRead::cold
};

enum class Visibility : uint8_t {
  kVisible,
  kExpired,     // the state's clock has passed its expiry
  kHasIntent,   // wait until the exclusive intent is gone
  kDueAndHeld,  // wait until all intents are gone; they may still renew it
  kDue,         // wait for an entry that advances the state's clock
};
// The one rule for all reads. Both times are on the clock of the key's slot.
Visibility VisibilityOf(absl::string_view key, const StoredValue& value,
                        const Intents& intents, Millis applied_clock,
                        const ReadTime& time);

struct PartRead {
  bool served = true;
  // Unless kVisible, why the read must wait; the rest is then not set.
  Visibility wait = Visibility::kVisible;
  // The first key that is not in memory, and those after it. If there are any,
  // the rest is not set.
  std::vector<std::string> cold;
  PartOutcome outcome;
  // Equal for two reads only if no key has changed between them.
  uint64_t digest = 0;
};

// One applied state of a group.
struct AppliedState {
  const Engine& engine;
  raft::GroupId group;
  const SlotTable* slots;  // may be null
  const Intents& intents;
  Millis clock;
  Version last_removed;  // no key was removed after this version
};
absl::StatusOr<PartRead> ReadPart(const AppliedState& state,
                                  const Transaction& part,
                                  const ReadTime& time);

}  // namespace kv739::kv

#endif  // KV739_KV_TRANSACTION_PART_READ_H_
