// The parameters of the routes for ranges, and the fields that their responses
// share. Pure; errors are INVALID_ARGUMENT.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_QUERY_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_QUERY_H_

#include <string>

#include "absl/status/statusor.h"
#include "kv/request/scan_page.h"
#include "server/frontend/http/request.h"
#include "server/request/range_bounds.h"

namespace kv739::http_frontend {

// Refers to the texts of `parameters`.
server::RangeBounds BoundsOf(const Parameters& parameters);

// What is left of the range after `cursor`, in the direction of `reverse`.
absl::StatusOr<kv::ScanRequest> ParseRange(const Parameters& parameters);

// Adds `more`, `cursor` and `next_key`.
void AddContinuation(bool more, const std::string& next_key, Json* response);
// Adds `method`, `slow` and, if it is slow, `advice`.
void AddRangeMethod(kv::RangeMethod method, Json* response);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_QUERY_H_
