// The one rule for all routes: a header that changes what a request means is
// obeyed or rejected, never ignored. Pure.
#ifndef KV739_SERVER_HTTP_HEADER_RULES_H_
#define KV739_SERVER_HTTP_HEADER_RULES_H_

#include <optional>

#include "absl/strings/string_view.h"
#include "server/http/message.h"
#include "server/http/router.h"

namespace kv739::http {

// The error response for the first header that the route cannot obey.
std::optional<Response> RejectHeaders(const Request& request,
                                      const PathOptions& options);

// Handlers do not see trailers, so none of these headers may be sent as one.
// `name` is in lower case.
std::optional<Response> RejectTrailer(absl::string_view name);

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_HEADER_RULES_H_
