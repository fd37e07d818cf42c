#include "server/frontend/http/answer.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

struct FailureKind {
  int status;
  absl::string_view word;
  absl::string_view next;
};

FailureKind KindOf(kv::Code code, kv::Subcode subcode) {
  using enum absl::StatusCode;
  constexpr absl::string_view kRetry = "the request had no effect; retry later";
  const kv::CodeRow row = kv::Describe(code);
  if (code == kv::Code::kOverloaded && subcode == kv::Subcode::kOverLimit) {
    return {429, "over_limit", kRetry};
  }
  if (code == kv::Code::kOverQuota) {
    return {507, row.name,
            "nothing was written; delete keys of the namespace, or raise its "
            "quota with `kv739 namespace set`"};
  }
  switch (row.status) {
    case kInvalidArgument:
    case kFailedPrecondition:
      return {400, "bad_request", "correct the request"};
    case kUnauthenticated:
    case kPermissionDenied:
      return {
          row.status == kUnauthenticated ? 401 : 403, "denied",
          "send a client certificate or a token that has the required role"};
    case kOutOfRange:
      return {409, row.name, "nothing was written; check the key's value"};
    case kDataLoss:
      return {
          410, row.name,
          "for a view, open a new one; for a watch, start a new one without "
          "the cursor and with list=true"};
    case kUnimplemented:
      return {501, row.name, "nothing was written; see /v1/status"};
    case kDeadlineExceeded:
      return {503, "no_answer_in_time", kRetry};
    case kUnavailable:
      return {503, "unavailable", kRetry};
    case kCancelled:
      return {503, "stopping", "use another server"};
    case kResourceExhausted:
      return {503, "overloaded", "this server is at a limit; retry later"};
    case kUnknown:
      return {504, "outcome_unknown",
              "the write may still take effect, at most once; read the key to "
              "find out"};
    default:
      return {500, "internal", "see the server log"};
  }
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
  (*object)["version"] = absl::StrCat(version);
  (*object)["version_string"] = absl::StrCat(version);
}

void AddAtLeast(uint64_t version, http::Response* response) {
  response->headers.emplace_back("KV739-At-Least", absl::StrCat(version));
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
  return http::Error(503, "stopping",
                     "this server is stopping, or cannot serve",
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
                                  " bytes, the limit is ", kv::kMaxValueBytes),
                     "split it across several keys");
}

absl::string_view FailureWord(kv::Code code, kv::Subcode subcode) {
  return KindOf(code, subcode).word;
}

http::Response Failure(const kv::Result& result) {
  const FailureKind kind = KindOf(result.code, result.subcode);
  http::Response response =
      http::Error(kind.status, kind.word, result.message, kind.next);
  if (result.subcode == kv::Subcode::kOverLimit && result.ttl_ms > 0) {
    for (auto& [name, value] : response.headers) {
      if (name != "Retry-After") continue;
      value = absl::StrCat((result.ttl_ms + 999) / 1000);
    }
  }
  return response;
}

}  // namespace kv739::http_frontend
