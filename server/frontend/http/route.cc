#include "server/frontend/http/route.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_split.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {
namespace {

absl::StatusOr<Parameters> ParseQuery(const Route& route,
                                      absl::string_view query) {
  if (route.query == Route::Query::kChecked) {
    return Parameters::Parse(query, route.parameters);
  }
  if (route.query == Route::Query::kIgnored) return Parameters();
  for (const absl::string_view pair : absl::StrSplit(query, '&')) {
    const absl::string_view name = pair.substr(0, pair.find('='));
    if (name != "ttl" && name != "ttl_ms" && name != "view") continue;
    return absl::InvalidArgumentError(
        "this route does not take a time to live or a view in the URL; use "
        "/v1/kv/{key}, or the field ttl or view of an operation in a batch");
  }
  return Parameters();
}

}  // namespace

bool Route::Takes(const Parameter& header) const {
  return absl::c_any_of(parameters, [&header](const Parameter& own) {
    return own.name == header.name;
  });
}

void Route::Run(http::Request request, http::Reply reply) const {
  absl::StatusOr<Parameters> given = ParseQuery(*this, request.query);
  if (!given.ok()) return reply(BadRequest(given.status()));
  const size_t tail_at = std::min(path.find('{'), request.path.size());
  handler({std::move(request), *std::move(given), tail_at}, std::move(reply));
}

}  // namespace kv739::http_frontend
