// The request of /v1/batch. batch_run.h runs it.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_H_

#include <cstddef>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::http_frontend {

inline constexpr size_t kMaxBatch = 1000;

// {"operations": [...]}, as ParseOperation() reads them. A value that is
// too long fails only its own operation.
absl::StatusOr<std::vector<kv::Request>> ParseBatch(absl::string_view body);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_BATCH_H_
