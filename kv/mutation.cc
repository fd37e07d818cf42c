#include "kv/mutation.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"

namespace kv739::kv {
namespace {

Mutation StoreComputed(std::string value) {
  return {Mutation::Effect::kStoreComputed, std::move(value)};
}

Mutation RejectWrite(Code code) {
  return {.effect = Mutation::Effect::kReject, .rejection = code};
}

}  // namespace

Mutation Mutate(Action action, const Options& /*options*/,
                absl::string_view operand,
                std::optional<absl::string_view> current) {
  switch (action) {
    case Action::kPut:
      if (operand.size() > kMaxValueBytes) {
        return RejectWrite(Code::kValueTooLarge);
      }
      return {Mutation::Effect::kStoreOperand};
    case Action::kDelete:
      return {Mutation::Effect::kRemove};
    case Action::kAppend:
      if (current.value_or("").size() + operand.size() > kMaxValueBytes) {
        return RejectWrite(Code::kValueTooLarge);
      }
      return StoreComputed(absl::StrCat(current.value_or(""), operand));
    case Action::kGet:
    case Action::kOpenSession:
    case Action::kScan:
    case Action::kDirectory:
    case Action::kAudit:
      break;
  }
  KV739_KV_CHECK(false, "the action does not write a key");
  return {};
}

}  // namespace kv739::kv
