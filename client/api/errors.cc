#include "client/api/errors.h"

#include <utility>

#include "client/engine/operation.h"
#include "kv739/version.h"

namespace {

thread_local std::string last_message;
thread_local int last_code = KV739_OK;
thread_local kv739::kv::Code last_reason = kv739::kv::Code::kOk;
thread_local std::vector<kv739::kv::Code> last_item_reasons;

int ReasonOf(kv739::kv::Code code) {
  return code == kv739::kv::Code::kOverQuota ? KV739_REASON_NAMESPACE_FULL
                                             : KV739_REASON_NONE;
}

}  // namespace

namespace kv739::client {

int Fail(int code, std::string message, kv::Code reason) {
  last_message = std::move(message);
  last_code = code;
  last_reason = reason;
  last_item_reasons.clear();
  return code;
}

kv::Code LastReason() { return last_reason; }

void NoteItemReasons(std::vector<kv::Code> reasons) {
  last_item_reasons = std::move(reasons);
}

}  // namespace kv739::client

extern "C" {

const char* kv739_strerror(int code) {
  switch (code) {
    case KV739_OK:
      return "done";
    case 1:
      return "no such key, or version mismatch";
    case KV739_E_INVALID:
      return "invalid argument or limit exceeded";
    case KV739_E_TIMEOUT:
      return "deadline exceeded, nothing took effect";
    case KV739_E_UNKNOWN:
      return "outcome unknown, the write may take effect";
    case KV739_E_UNAVAILABLE:
      return "no server could be reached";
    case KV739_E_CONFIG:
      return "cluster file missing or malformed";
    case KV739_E_TOO_SMALL:
      return "buffer too small";
    case KV739_E_CLOSED:
      return "client closed";
    case KV739_E_FORKED:
      return "client inherited from the parent process";
    case KV739_E_DENIED:
      return "authentication failed or permission denied";
    case KV739_E_OVERLOADED:
      return "too many pending operations in this client or in the cluster";
    case KV739_E_INTERNAL:
      return "internal error";
    case KV739_E_REFUSED:
      return "request rejected by the cluster";
    case KV739_E_GONE:
      return "the events of the watch are no longer stored, or the view is "
             "lost";
    default:
      return "unknown error code";
  }
}

int kv739_maybe_applied(int code) {
  return code >= 0 || code == KV739_E_UNKNOWN;
}

int kv739_is_retryable(int code) {
  return kv739::client::IsRetryable(code) ? 1 : 0;
}

const char* kv739_last_error(void) { return last_message.c_str(); }

int kv739_last_error_code(void) { return last_code; }

int kv739_last_error_reason(void) { return ReasonOf(last_reason); }

int kv739_last_error_reason_at(size_t index) {
  return index < last_item_reasons.size() ? ReasonOf(last_item_reasons[index])
                                          : KV739_REASON_NONE;
}

const char* kv739_version(void) { return kv739::kFullVersion; }

}  // extern "C"
