#include "server/admission/admission.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/request/batch.h"
#include "kv/request/request_keys.h"
#include "server/admission/closed_keys.h"
#include "server/admission/namespace_ttl.h"

namespace kv739::server {
namespace {

using Rejection = std::optional<kv::Result>;

Rejection RejectAsInvalid(const Operation& operation, absl::string_view why) {
  return operation.Rejection(kv::Code::kInvalidArgument, std::string(why));
}

// A forwarded call is retried in the group that the rejection names.
Rejection RejectInGroup(const Operation& operation, kv::Code code,
                        std::string why) {
  kv::Result rejection = operation.Rejection(code, std::move(why));
  rejection.group = operation.group;
  return rejection;
}

// A cluster opens in a moment, so the client retries. A stale read writes
// nothing, but must not find a key missing that is yet to be restored.
Rejection OpeningRule(const Admission& admission, Operation& operation) {
  if (admission.map.opened() || operation.action == kv::Action::kDirectory ||
      (operation.stale && !admission.options.await_restore)) [[likely]] {
    return std::nullopt;
  }
  return RejectInGroup(operation, kv::Code::kUnavailable, kNotOpened);
}

// The level rises in a moment after the last server is upgraded, so the client
// retries unless a server is known to be too old.
Rejection FeatureLevelRule(const Admission& admission, Operation& operation) {
  if (operation.level() <= kv::kOldestLevel ||
      operation.level() <= admission.map.feature_level) [[likely]] {
    return std::nullopt;
  }
  const std::vector<std::string> old =
      admission.levels.Below(admission.map, operation.level());
  Rejection rejection = RejectInGroup(
      operation, old.empty() ? kv::Code::kUnavailable : kv::Code::kUnsupported,
      absl::StrCat(kv::NeedsLevel(operation), ": upgrade ",
                   old.empty() ? "all servers, and start those that are down"
                               : absl::StrJoin(old, ", ")));
  rejection->subcode = kv::Subcode::kNeedsLevel;
  return rejection;
}

Rejection ClosedKeysRule(const Admission& admission, Operation& operation) {
  const kv::ClusterMap& map = admission.map;
  operation.map_epoch = map.epoch;
  if (!map.restore.RejectsClients() && operation.restore == 0) [[likely]] {
    return std::nullopt;
  }
  std::string why = WhyClosed(map, &operation);
  if (why.empty()) return std::nullopt;
  return RejectInGroup(operation, kv::Code::kUnavailable, std::move(why));
}

Rejection NamespaceTtlRule(const Admission& admission, Operation& operation) {
  const kv::Namespaces& namespaces = admission.map.namespaces;
  if (namespaces.empty() || !operation.IsWrite() || operation.restore != 0) {
    return std::nullopt;
  }
  const absl::Status allowed = ApplyNamespaceTtl(namespaces, &operation);
  if (allowed.ok()) return std::nullopt;
  return RejectAsInvalid(operation, allowed.message());
}

// The last rule, because a namespace may add a time to live.
Rejection WeighBatch(const Admission& /*admission*/, Operation& operation) {
  if (operation.IsBatch()) [[unlikely]] {
    operation.weight = static_cast<uint32_t>(kv::StepsOf(operation).size());
    operation.sets_expiry = operation.As<kv::Transaction>()->SetsExpiry();
  }
  return std::nullopt;
}

// Asks the rules in order. As template arguments they can be inlined.
template <auto kRule, auto... kLater>
Rejection FirstRejection(const Admission& admission, Operation& operation) {
  if (Rejection rejection = kRule(admission, operation)) return rejection;
  if constexpr (sizeof...(kLater) > 0) {
    return FirstRejection<kLater...>(admission, operation);
  }
  return std::nullopt;
}

}  // namespace

Rejection Admission::Validate(const Operation& operation) const {
  if (operation.finds_slot_by_hash && map.groups.size() > 1 &&
      map.slot_function != kv::SlotFunction::kHash) {
    return RejectAsInvalid(operation,
                           "this cluster has hash tags; compute slots by "
                           "GetMapResponse.hash_tags, "
                           "and set follows_slot_function");
  }
  const absl::Status valid =
      kv::Validate(operation, {options.max_key_bytes, options.max_value_bytes,
                               options.portable_keys,
                               /*allows_delete_if_absent=*/true});
  if (!valid.ok()) return RejectAsInvalid(operation, valid.message());
  if (operation.InView() && operation.group == raft::kNoGroup) {
    return RejectAsInvalid(operation,
                           "a stream cannot read a view; use a unary call");
  }
  if (operation.IsRange() && !operation.to_group) {
    return RejectAsInvalid(operation,
                           "a server reads a range for one group at a time");
  }
  return std::nullopt;
}

Rejection Admission::ApplyRules(Operation& operation) const {
  operation.adds_data = operation.IsWrite() && !operation.only_removes() &&
                        kv::AnyStep(operation, [](const kv::Step& step) {
                          return step.row().needs_disk_space;
                        });
  return FirstRejection<OpeningRule, FeatureLevelRule, ClosedKeysRule,
                        NamespaceTtlRule, WeighBatch>(*this, operation);
}

}  // namespace kv739::server
