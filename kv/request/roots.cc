#include "kv/request/roots.h"

#include <algorithm>

namespace kv739::kv {

void HideRoots(bool of_read, Result* result) {
  // This is how a session stores a hash that exceeds a value.
  if (result->is_hash() && result->value.empty()) {
    result->type = ValueType::kLargeHash;
  }
  if (result->transaction == nullptr) {
    if (!IsCollection(result->type)) return;
    if (!of_read) return result->value.clear();
  } else if (std::ranges::none_of(result->transaction->results, IsCollection,
                                  &Item::type)) {
    return;
  }
  result->code = of_read ? Code::kWrongType : Code::kUnknown;
  result->message = of_read ? Describe(Code::kWrongType).rejection
                            : "the transaction was committed, but a collection "
                              "that it has read cannot be returned";
  result->item() = {};
  result->transaction = nullptr;
}

}  // namespace kv739::kv
