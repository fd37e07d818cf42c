#include "kv/request/hash_roots.h"

#include "kv/request/transaction.h"

namespace kv739::kv {

void HideHashRoots(bool of_read, Result* result) {
  bool has_root = false;
  const auto hide = [&has_root](Item& item) {
    if (item.type != ValueType::kLargeHash) return;
    has_root = true;
    item.value.clear();
    item.type = ValueType::kHash;
  };
  hide(*result);
  if (result->transaction != nullptr) {
    for (StepResult& step : result->transaction->results) hide(step);
  }
  if (!has_root || (!of_read && result->transaction == nullptr)) return;
  result->code = of_read ? Code::kValueTooLarge : Code::kUnknown;
  result->message = of_read ? kHashIsNoValue
                            : "the transaction was committed, but a large hash "
                              "that it has read can no longer be returned";
  result->item() = {};
  result->transaction = nullptr;
}

}  // namespace kv739::kv
