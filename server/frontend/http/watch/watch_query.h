// The parameters and headers of GET /v1/watch. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_QUERY_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_QUERY_H_

#include <cstddef>
#include <optional>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/watch/watcher.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// The id of server-sent events during a listing, which has no cursor.
inline constexpr absl::string_view kListingId = "listing";

struct WatchQuery {
  kv::WatchOptions options;
  bool streams = false;           // server-sent events instead of a long poll
  bool restarts_listing = false;  // the client has a part of an earlier one
  std::optional<absl::Duration> wait;
  std::optional<size_t> limit;
};
absl::StatusOr<WatchQuery> ParseWatchQuery(const RouteRequest& request);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_QUERY_H_
