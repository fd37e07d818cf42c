#include "server/frontend/http/keys/range_query.h"

#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "kv/request/range.h"
#include "kv/text/value_json.h"

namespace kv739::http_frontend {

server::RangeBounds BoundsOf(const Parameters& parameters) {
  return {parameters.Text("prefix"), parameters.Text("from"),
          parameters.Text("to")};
}

absl::StatusOr<kv::ScanRequest> ParseRange(const Parameters& parameters) {
  absl::StatusOr<kv::ScanRequest> range =
      server::ResolveRange(BoundsOf(parameters));
  if (!range.ok()) return range;
  range->reverse = parameters.Flag("reverse");
  const absl::string_view cursor = parameters.Text("cursor");
  if (cursor.empty()) return range;
  std::optional<std::string> key = KeyFromHex(cursor);
  if (!key || *key < range->from || (!range->to.empty() && *key > range->to)) {
    return absl::InvalidArgumentError(
        "invalid cursor; use the cursor that the previous response returned, "
        "with the same range");
  }
  range->ContinueAt(*std::move(key));
  return range;
}

void AddContinuation(bool more, const std::string& next_key, Json* response) {
  (*response)["more"] = more;
  (*response)["cursor"] =
      more ? Json(absl::BytesToHexString(next_key)) : Json(nullptr);
  (*response)["next_key"] = more ? Json(ValueJson(next_key)) : Json(nullptr);
}

void AddRangeMethod(kv::RangeMethod method, Json* response) {
  (*response)["method"] = kv::NameOf(method);
  (*response)["slow"] = kv::IsSlow(method);
  if (kv::IsSlow(method)) (*response)["advice"] = kv::AdviceFor(method);
}

}  // namespace kv739::http_frontend
