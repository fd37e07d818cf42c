#include "server/request/range_bounds.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "kv/base/key_prefix.h"
#include "kv/request/range.h"

namespace kv739::server {

absl::StatusOr<kv::ScanRequest> ResolveRange(const RangeBounds& bounds) {
  if (bounds.prefix.size() > kv::kMaxKeyBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("the prefix has ", bounds.prefix.size(),
                     " bytes; the limit is ", kv::kMaxKeyBytes));
  }
  kv::ScanRequest range;
  range.from = std::string(bounds.from);
  range.to = std::string(bounds.to);
  const absl::Status valid = kv::Validate(kv::RangeRequest(range));
  if (!valid.ok()) return valid;
  range.from = std::string(std::max(bounds.from, bounds.prefix));
  const std::string end = kv::PrefixEnd(bounds.prefix);
  if (!end.empty() && (range.to.empty() || end < range.to)) range.to = end;
  // An empty range within the prefix, so that a role for the prefix is enough.
  if (!range.to.empty() && range.from >= range.to && !bounds.prefix.empty()) {
    range.from = std::string(bounds.prefix);
    range.to = range.from;
  }
  return range;
}

absl::Status CheckBoundsOfDeletion(const RangeBounds& bounds) {
  if (!bounds.prefix.empty() || (!bounds.from.empty() && !bounds.to.empty())) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "deleting a range needs `prefix`, or both `from` and `to`; to delete a "
      "range without a lower or upper bound, set `unbounded` to true");
}

}  // namespace kv739::server
