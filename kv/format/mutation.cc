#include "kv/format/mutation.h"

#include <charconv>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

Mutation StoreComputed(std::string value) {
  return {Mutation::Effect::kStoreComputed, std::move(value)};
}

Mutation RejectWrite(Code code) {
  return {.effect = Mutation::Effect::kReject, .rejection = code};
}

// Only the text that Increment() writes: no spaces, "+" or leading zeros. The
// replicas must agree, so this must never accept more or less.
std::optional<int64_t> ParseCounter(absl::string_view text) {
  int64_t number = 0;
  const auto parsed =
      std::from_chars(text.data(), text.data() + text.size(), number);
  if (parsed.ec != std::errc() || absl::StrCat(number) != text) {
    return std::nullopt;
  }
  return number;
}

Mutation Increment(const Options& options, absl::string_view current) {
  const std::optional<int64_t> before = ParseCounter(current);
  if (!before) return RejectWrite(Code::kNotANumber);
  int64_t after = 0;
  if (__builtin_add_overflow(*before, options.GetSigned(Option::kDelta, 1),
                             &after) ||
      after < options.GetSigned(Option::kMin, INT64_MIN) ||
      after > options.GetSigned(Option::kMax, INT64_MAX)) {
    return RejectWrite(Code::kOutOfRange);
  }
  return StoreComputed(absl::StrCat(after));
}

}  // namespace

Millis ExpiryAfter(Action action, const Options& options,
                   std::optional<Millis> current, Millis now) {
  const bool keeps = action == Action::kIncrement
                         ? !options.Has(Option::kRenewTtl) ||
                               KV739_PLANTED(T5_renew_ttl_ignored)
                         : options.Has(Option::kKeepTtl) &&
                               !KV739_PLANTED(T5_keep_ttl_ignored);
  if (keeps && current) return *current;
  if (options.Has(Option::kTtl)) return now + options.Get(Option::kTtl);
  return action == Action::kAppend ? current.value_or(0) : 0;
}

Mutation Mutate(Action action, const Options& options,
                absl::string_view operand, const StoredValue& current) {
  const bool plain = current.type == ValueType::kBytes ||
                     KV739_PLANTED(Y1_append_changes_a_hash);
  switch (action) {
    case Action::kPut:
      if (operand.size() > kMaxValueBytes) {
        return RejectWrite(Code::kValueTooLarge);
      }
      return {Mutation::Effect::kStoreOperand};
    case Action::kDelete:
      return {Mutation::Effect::kRemove};
    case Action::kAppend:
      if (!plain) return RejectWrite(Code::kWrongType);
      if (current.bytes.size() + operand.size() > kMaxValueBytes) {
        return RejectWrite(Code::kValueTooLarge);
      }
      return StoreComputed(absl::StrCat(current.bytes, operand));
    case Action::kIncrement:
      if (!plain) return RejectWrite(Code::kWrongType);
      return Increment(options, current.exists() ? current.bytes : "0");
    case Action::kTouch:
      return {current.exists() ? Mutation::Effect::kTouch
                               : Mutation::Effect::kNone};
    case Action::kGet:
    case Action::kTransaction:
    case Action::kReadTransaction:
    case Action::kWriteBatch:
    case Action::kReadBatch:
    case Action::kTerms:
    case Action::kWatch:
    case Action::kControl:
    case Action::kDecide:
    case Action::kBackup:
    case Action::kQueue:
    case Action::kAwait:
    case Action::kView:
    case Action::kRedisBatch:
    case Action::kOpenSession:
    case Action::kScan:
    case Action::kRange:
    case Action::kDirectory:
    case Action::kAudit:
      break;
  }
  KV739_KV_CHECK(false, "the action does not write a key");
  return {};
}

}  // namespace kv739::kv
