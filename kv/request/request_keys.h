// The keys that a request names. Roles, closed keys, namespaces, quotas, key
// prefixes and read tokens find them only here, so each applies to every kind
// of request.
#ifndef KV739_KV_REQUEST_REQUEST_KEYS_H_
#define KV739_KV_REQUEST_REQUEST_KEYS_H_

#include <string>

#include "absl/strings/string_view.h"
#include "kv/request/request.h"
#include "kv/request/transaction.h"

namespace kv739::kv {

// Calls visit(key, role, step) with the role that the caller needs for the key.
// Scans, ranges and watches name the prefix of their keys. The step is null
// unless it reads or writes exactly that key. A page is named by its owner.
template <typename Visit>
void ForEachKey(const Request& request, Visit visit) {
  constexpr const Step* kNoStep = nullptr;
  const ActionRow& row = request.row();
  switch (row.kind) {
    case ActionRow::Kind::kRead:
    case ActionRow::Kind::kWrite:
      return visit(OwnerOfKey(request.key), row.role,
                   static_cast<const Step*>(&request));
    case ActionRow::Kind::kScan:
      return visit(request.scan->prefix, row.role, kNoStep);
    case ActionRow::Kind::kRange:
      return visit(request.scan->range_prefix(), row.role, kNoStep);
    case ActionRow::Kind::kTransaction:
    case ActionRow::Kind::kBatch:
      if (const auto* transaction = request.As<Transaction>()) {
        return ForEachKeyOf(
            *transaction,
            [&visit](absl::string_view key, Role role, const Step* step) {
              visit(OwnerOfKey(key), role, step);
            });
      }
      [[fallthrough]];
    case ActionRow::Kind::kWatch:
    case ActionRow::Kind::kBackup:
    case ActionRow::Kind::kQueue:
    case ActionRow::Kind::kAwait:
    case ActionRow::Kind::kRedisBatch:
    case ActionRow::Kind::kInternal:
      return visit(request.key, row.role, kNoStep);
    case ActionRow::Kind::kSession:
    case ActionRow::Kind::kViewHold:
    case ActionRow::Kind::kTermQuestion:
      return;
  }
}

// The first key of a request, its prefix, or the lower bound of a range.
inline absl::string_view FirstKeyOf(const Request& request) {
  if (request.scan == nullptr) return request.key;
  return request.IsRange() ? request.scan->from : request.scan->prefix;
}

// Calls visit(key, writes, bytes) for each key that a transaction or a batch
// counts as load: the steps of its longer branch, and any comparisons beyond
// their number. So a compare-and-swap is one key in either form.
template <typename Visit>
void ForEachCountedKey(const Transaction& transaction, Visit visit) {
  const auto& [then, otherwise] = transaction.branches;
  const auto& steps = then.size() >= otherwise.size() ? then : otherwise;
  for (const Step& step : steps) {
    visit(step.key, step.IsWrite(), step.key.size() + step.value.size());
  }
  for (size_t n = steps.size(); n < transaction.comparisons.size(); ++n) {
    const Comparison& compared = transaction.comparisons[n];
    visit(compared.key, false, compared.key.size() + compared.value.size());
  }
}

// Whether `holds` for any step of the request, in either branch.
template <typename Predicate>
bool AnyStep(const Request& request, Predicate holds) {
  bool any = false;
  ForEachKey(request, [&](absl::string_view, Role, const Step* step) {
    any = any || (step != nullptr && holds(*step));
  });
  return any;
}

// Lets change(&key, step) edit a request of one key, or a transaction.
template <typename Change>
void ChangeEachKey(Request* request, Change change) {
  const auto* const old = request->As<Transaction>();
  if (old == nullptr) return change(&request->key, request);
  Transaction changed = *old;
  ForEachKeyOf(changed, [&change](std::string& key, Role, Step* step) {
    change(&key, step);
  });
  request->key = changed.first_key();
  request->SetBody(changed);
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_REQUEST_KEYS_H_
