// The bounds of a range as callers of HTTP and gRPC give them. Pure; errors are
// INVALID_ARGUMENT.
#ifndef KV739_SERVER_REQUEST_RANGE_BOUNDS_H_
#define KV739_SERVER_REQUEST_RANGE_BOUNDS_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/request/scan_page.h"

namespace kv739::server {

// The keys of [from, to) that begin with `prefix`. An empty one is no bound.
struct RangeBounds {
  absl::string_view prefix;
  absl::string_view from;
  absl::string_view to;
};

// Sets only `from` and `to`.
absl::StatusOr<kv::ScanRequest> ResolveRange(const RangeBounds& bounds);

// Keeps a forgotten bound from deleting more than the caller meant.
absl::Status CheckBoundsOfDeletion(const RangeBounds& bounds);

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_RANGE_BOUNDS_H_
