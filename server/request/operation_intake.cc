#include "server/request/operation_intake.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"

namespace kv739::server {

void OperationIntake::Take(const Sender& sender, Operation&& operation) {
  if (room_ == 0) {
    return Refuse(operation.Rejection(
        kv::Code::kOverloaded,
        absl::StrCat("more than ", limits_->max_operations,
                     " operations in flight on one stream")));
  }
  if (const auto* transaction = operation.As<kv::Transaction>()) {
    transaction_parts_ += transaction->size();
    if (transaction_parts_ > kMaxTransactionParts) {
      return Refuse(operation.Rejection(
          kv::Code::kOverloaded,
          absl::StrCat("the transactions of one message have more than ",
                       kMaxTransactionParts,
                       " comparisons and operations; send fewer at once")));
    }
  }
  std::optional<kv::Result> rejection =
      dispatcher_->Add(sender, std::move(operation), batch_);
  if (rejection) return Refuse(*std::move(rejection));
  --room_;
}

void OperationIntake::Refuse(kv::Result rejection) {
  (room_ > 0 ? admitted_ : beyond_).push_back(std::move(rejection));
  if (room_ > 0) --room_;
}

void OperationIntake::AnswerRefused(ResultQueue* results) {
  for (kv::Result& reply : admitted_) results->Answer(&reply);
  for (kv::Result& reply : beyond_) results->Refuse(&reply);
}

}  // namespace kv739::server
