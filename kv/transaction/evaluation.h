// What a part of a transaction comes to on the values of its keys, and how the
// outcomes of several parts combine. Pure functions that all replicas compute.
#ifndef KV739_KV_TRANSACTION_EVALUATION_H_
#define KV739_KV_TRANSACTION_EVALUATION_H_

#include <array>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "kv/format/control.h"
#include "kv/format/stored_value.h"

namespace kv739::kv {

struct KeyState {
  StoredValue value;
  Millis now = 0;           // the clock of its slot
  bool too_large = false;   // a hash that the caller cannot get as one value
  bool wrong_type = false;  // any such collection; this takes precedence
};
// The bytes of a value are valid only until the next call. `shown`: they are
// returned or compared, so a large hash may have to be joined.
using KeyStates =
    absl::FunctionRef<KeyState(absl::string_view key, bool shown)>;

bool ComparisonsHold(const Transaction& part, KeyStates keys);
// The writes get consecutive versions from `first_version` on.
BranchOutcome EvaluateBranch(const std::vector<Step>& steps, KeyStates keys,
                             Version first_version);
PartOutcome EvaluatePart(const Transaction& part, KeyStates keys,
                         Version first_version);
// Rejects both branches, for a part that exceeds kMaxTransactionDataBytes.
PartOutcome TooMuchData();

// The outcome of some steps, and where they stand in the whole branch.
struct BranchPiece {
  BranchOutcome* outcome;  // is consumed
  const std::vector<uint32_t>* positions;
};
// The results in the order of their positions. The position of a rejection
// becomes that in the whole branch.
BranchOutcome MergeBranch(absl::Span<const BranchPiece> pieces);
// The same for home's own steps and the merged outcome of all others.
BranchOutcome MergeWithOthers(BranchOutcome own,
                              const std::vector<uint32_t>& positions,
                              BranchOutcome others);

}  // namespace kv739::kv

#endif  // KV739_KV_TRANSACTION_EVALUATION_H_
