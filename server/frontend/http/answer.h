// The answers that several routes give. Pure.
#ifndef KV739_SERVER_GATEWAY_ANSWER_H_
#define KV739_SERVER_GATEWAY_ANSWER_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// Bytes that are no text are replaced: who must not lose them gives them as
// ValueJson().
http::Response JsonAnswer(const Json& json, int status = 200);
// The two steps of JsonAnswer(), for a response that is built in parts.
std::string JsonText(const Json& json);
http::Response JsonTextAnswer(std::string text);
// Adds `version`, and `version_string` for languages whose numbers cannot hold
// 64 bits.
void AddVersion(uint64_t version, Json* object);
// Adds the header with the `at_least` for the next read of the key.
void AddAtLeast(uint64_t version, http::Response* response);
http::Response TextAnswer(std::string text);

http::Response EmptyAnswer(int status = 204);

// 503 of a server that ends.
http::Response Stopping();
// 400, with what is wrong.
http::Response BadRequest(const absl::Status& status);
http::Response NoSuchKey();
// 409 or 412, with the version that the key has; 0: it does not exist.
http::Response VersionDiffers(int status, uint64_t version);
// 413, with the limit.
http::Response ValueTooLong(size_t bytes);

// A failed request: its word for programs, and the answer. 503 says that
// nothing took effect, 504 that a write may have.
absl::string_view FailureWord(kv::Code code,
                              kv::Subcode subcode = kv::Subcode::kNone);
http::Response Failure(const kv::Result& result);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_ANSWER_H_
