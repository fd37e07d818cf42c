#include "server/frontend/http/watch/watch_query.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "kv/text/units.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

constexpr absl::Duration kLongestWatchWait = absl::Minutes(10);
constexpr size_t kLargestWatchLimit = 10'000;

absl::Status ReadWatchedKeys(const Parameters& parameters,
                             kv::WatchOptions* options) {
  const std::string* const key = parameters.Find("key");
  const std::string* const prefix = parameters.Find("prefix");
  if (key != nullptr && prefix != nullptr) {
    return absl::InvalidArgumentError("give either key or prefix, not both");
  }
  options->exact = key != nullptr;
  if (key != nullptr) options->prefix = *key;
  if (prefix != nullptr) options->prefix = *prefix;
  const auto list = parameters.Flag("list");
  options->list = options->relist = list.value_or(false);
  return list.status();
}

absl::Status ReadWatchBounds(const Parameters& parameters, WatchQuery* query) {
  if (const std::string* const wait = parameters.Find("wait")) {
    query->wait = ParseDuration(*wait);
    if (!query->wait || *query->wait > kLongestWatchWait) {
      return absl::InvalidArgumentError(
          "wait must be between 0 and 10m, with a unit, such as 500ms or 30s");
    }
  }
  const auto limit = parameters.Count("limit", 0, kLargestWatchLimit);
  if (limit.value_or(0) > 0) query->limit = *limit;
  return limit.status();
}

}  // namespace

absl::StatusOr<WatchQuery> ParseWatchQuery(const http::Request& request) {
  const auto parameters = Parameters::Parse(
      request.query, {"prefix", "key", "cursor", "list", "wait", "limit"});
  if (!parameters.ok()) return parameters.status();
  WatchQuery query;
  absl::Status status = ReadWatchedKeys(*parameters, &query.options);
  status.Update(ReadWatchBounds(*parameters, &query));
  if (!status.ok()) return status;
  query.streams = absl::StrContains(
      absl::AsciiStrToLower(request.Header("accept")), "text/event-stream");
  if (const std::string* const cursor = parameters->Find("cursor")) {
    query.options.cursor = *cursor;
  }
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

}  // namespace kv739::gateway
