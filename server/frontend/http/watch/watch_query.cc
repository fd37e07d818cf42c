#include "server/frontend/http/watch/watch_query.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "kv/text/units.h"

namespace kv739::http_frontend {
namespace {

constexpr absl::Duration kLongestWatchWait = absl::Minutes(10);

}  // namespace

absl::StatusOr<WatchQuery> ParseWatchQuery(const RouteRequest& request) {
  const Parameters& parameters = request.parameters;
  WatchQuery query;
  query.options.exact = parameters.Find("key") != nullptr;
  if (query.options.exact && parameters.Find("prefix") != nullptr) {
    return absl::InvalidArgumentError("give either key or prefix, not both");
  }
  query.options.prefix =
      std::string(parameters.Text(query.options.exact ? "key" : "prefix"));
  query.options.list = query.options.relist = parameters.Flag("list");
  query.limit = parameters.Count("limit");
  if (const std::string* const wait = parameters.Find("wait")) {
    query.wait = ParseDuration(*wait);
    if (!query.wait || *query.wait > kLongestWatchWait) {
      return absl::InvalidArgumentError(
          "wait must be between 0 and 10m, with a unit, such as 500ms or 30s");
    }
  }
  query.streams = absl::StrContains(
      absl::AsciiStrToLower(request.Header("accept")), "text/event-stream");
  query.options.cursor = std::string(parameters.Text("cursor"));
  // Browsers reconnect to the same URL, so the header is newer.
  if (const absl::string_view id = request.Header("last-event-id");
      !id.empty()) {
    query.options.cursor = std::string(id);
  }
  query.restarts_listing =
      query.streams && query.options.list && query.options.cursor == kListingId;
  if (query.restarts_listing) query.options.cursor.clear();
  return query;
}

}  // namespace kv739::http_frontend
