#include "client/engine/operation.h"

namespace kv739::client {

int ErrorOf(kv::Code code) {
  switch (kv::Describe(code).status) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kFailedPrecondition:
      return KV739_E_INVALID;
    case absl::StatusCode::kDeadlineExceeded:
      return KV739_E_TIMEOUT;
    case absl::StatusCode::kUnknown:
      return KV739_E_UNKNOWN;
    case absl::StatusCode::kUnavailable:
      return KV739_E_UNAVAILABLE;
    case absl::StatusCode::kCancelled:
      return KV739_E_CLOSED;
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kUnauthenticated:
      return KV739_E_DENIED;
    case absl::StatusCode::kResourceExhausted:
      return KV739_E_OVERLOADED;
    case absl::StatusCode::kOutOfRange:
    case absl::StatusCode::kUnimplemented:
      return KV739_E_REFUSED;
    case absl::StatusCode::kDataLoss:
      return KV739_E_GONE;
    default:
      return KV739_E_INTERNAL;
  }
}

int Operation::code() const {
  if (!result.ok()) return ErrorOf(result.code);
  if (request.IsTransaction()) return result.swapped ? 0 : 1;
  if (!request.HasKey() || request.IsSet()) return 0;
  return (request.IsConditional() ? result.swapped : result.found) ? 0 : 1;
}

}  // namespace kv739::client
