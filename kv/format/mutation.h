// What each writing action does to the value of a key. A pure function that
// every replica computes; conditions, versions and sessions are handled by the
// state machine.
#ifndef KV739_KV_FORMAT_MUTATION_H_
#define KV739_KV_FORMAT_MUTATION_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/format/stored_value.h"
#include "kv/request/options.h"
#include "kv/request/table.h"

namespace kv739::kv {

struct Mutation {
  enum class Effect : uint8_t {
    kStoreOperand,  // the value of the request, without a copy
    kStoreComputed,
    kRemove,
    kTouch,   // only the expiry changes
    kNone,    // nothing changes, and that is no error
    kReject,  // nothing changes
  };
  Effect effect = Effect::kStoreOperand;
  std::string computed;
  Code rejection = Code::kOk;
};

// The expiry after a write. `current` is none for a key that does not exist,
// and `now` is the clock of the key's slot.
Millis ExpiryAfter(Action action, const Options& options,
                   std::optional<Millis> current, Millis now);

// Put and delete must ignore `current`, because followers do not always read
// it.
Mutation Mutate(Action action, const Options& options,
                absl::string_view operand, const StoredValue& current);

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_MUTATION_H_
