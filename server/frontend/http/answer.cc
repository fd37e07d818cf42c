#include "server/frontend/http/answer.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "server/http/error.h"

namespace kv739::gateway {
namespace {

struct FailureKind {
  int code;
  int status;
  absl::string_view word;
  absl::string_view next;
};
constexpr FailureKind kFailures[] = {
    {KV739_E_INVALID, 400, "bad_request", "correct the request"},
    {KV739_E_TIMEOUT, 503, "no_answer_in_time",
     "the request had no effect; retry later"},
    {KV739_E_UNKNOWN, 504, "outcome_unknown",
     "the write may still take effect, at most once; read the key to find out"},
    {KV739_E_UNAVAILABLE, 503, "unavailable",
     "the request had no effect; retry later"},
    {KV739_E_CLOSED, 503, "stopping", "use another server"},
    {KV739_E_DENIED, 403, "denied",
     "check the security settings of the servers"},
    {KV739_E_OVERLOADED, 503, "overloaded",
     "too many operations are queued in this server; retry later"},
    {KV739_E_REFUSED, 503, "refused", "see /v1/status"},
};
constexpr FailureKind kInternal = {KV739_E_INTERNAL, 500, "internal",
                                   "see the server log"};

const FailureKind& KindOf(int code) {
  for (const FailureKind& kind : kFailures) {
    if (kind.code == code) return kind;
  }
  return kInternal;
}

}  // namespace

std::string JsonText(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

http::Response JsonTextAnswer(std::string text) {
  http::Response response;
  response.content_type = "application/json";
  response.compressible = true;
  response.body = std::move(text);
  response.body += '\n';
  return response;
}

http::Response JsonAnswer(const Json& json, int status) {
  http::Response response = JsonTextAnswer(JsonText(json));
  response.status = status;
  return response;
}

void AddVersion(uint64_t version, Json* object) {
  (*object)["version"] = version;
  (*object)["version_string"] = absl::StrCat(version);
}

http::Response TextAnswer(std::string text) {
  http::Response response;
  response.body = std::move(text);
  return response;
}

http::Response EmptyAnswer(int status) {
  http::Response response;
  response.status = status;
  response.content_type.clear();
  return response;
}

http::Response Stopping() {
  return http::Error(503, "stopping", "this server is stopping",
                     "use another server");
}

http::Response BadRequest(const absl::Status& status) {
  return http::Error(400, "bad_request", status.message(),
                     "correct the request; /openapi.json describes it");
}

http::Response NoSuchKey() {
  return http::Error(404, "no_such_key", "the key does not exist",
                     "write it first");
}

http::Response VersionDiffers(int status, uint64_t version) {
  http::Response response =
      http::Error(status, "version_differs",
                  version == 0 ? "the key does not exist"
                               : absl::StrCat("the key has version ", version),
                  "read the key again before you retry");
  if (version != 0) response.headers.emplace_back("ETag", ETag(version));
  return response;
}

http::Response ValueTooLong(size_t bytes) {
  return http::Error(413, "value_too_long",
                     absl::StrCat("the value has ", bytes,
                                  " bytes, the limit is ", KV739_MAX_VALUE),
                     "split it across several keys");
}

absl::string_view FailureWord(int code) { return KindOf(code).word; }

http::Response Failure(int code, absl::string_view problem) {
  const FailureKind& kind = KindOf(code);
  return http::Error(kind.status, kind.word, problem, kind.next);
}

}  // namespace kv739::gateway
