#include "server/frontend/http/keys.h"

#include <string>
#include <utility>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/key_write.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

constexpr absl::string_view kPath = "/v1/kv/";

struct KeyRequest {
  std::string key;
  bool old = false;  // the old value is wanted
};

absl::StatusOr<KeyRequest> ParseKeyRequest(
    const http::Request& request, const std::vector<absl::string_view>& known) {
  auto key = KeyInPath(request.path, kPath);
  if (!key.ok()) return key.status();
  const auto parameters = Parameters::Parse(request.query, known);
  if (!parameters.ok()) return parameters.status();
  const auto old = parameters->Flag("old");
  if (!old.ok()) return old.status();
  return KeyRequest{*std::move(key), *old};
}

http::Response Bytes(const kv739_result* result) {
  http::Response response;
  response.content_type = "application/octet-stream";
  size_t length = 0;
  const char* const value = kv739_result_value(result, &length);
  response.body.assign(value, length);
  return response;
}

void SetVersion(uint64_t version, http::Response* response) {
  if (version != 0) response->headers.emplace_back("ETag", ETag(version));
}

http::Response AnswerGet(const KeyAnswer& answer,
                         const Conditions& conditions) {
  if (answer.code < 0) return Failure(answer.code, answer.problem);
  const uint64_t version =
      answer.code == 0 ? kv739_result_version(answer.result) : 0;
  if (conditions.match.given && !conditions.match.Matches(version)) {
    return VersionDiffers(412, version);
  }
  if (version == 0) return NoSuchKey();
  http::Response response = conditions.none_match.Matches(version)
                                ? EmptyAnswer(304)
                                : Bytes(answer.result);
  SetVersion(version, &response);
  return response;
}

// Of a write that was done.
http::Response Written(const kv739_result* result, bool old, int status) {
  const bool found = kv739_result_found(result) != 0;
  http::Response response =
      old && found ? Bytes(result) : EmptyAnswer(found ? 204 : status);
  SetVersion(kv739_result_version(result), &response);
  return response;
}

}  // namespace

void GetKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  const auto key = ParseKeyRequest(request, {});
  if (!key.ok()) return reply(BadRequest(key.status()));
  client.Get(key->key,
             [reply = std::move(reply), conditions = ConditionsOf(request)](
                 const KeyAnswer& answer) mutable {
               reply(AnswerGet(answer, conditions));
             });
}

void PutKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  const auto key = ParseKeyRequest(request, {"old"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  const bool blind = !key->old &&
                     request.Header("prefer") == "return=minimal" &&
                     !ConditionsOf(request).given();
  WriteKey(
      client, request, {key->key, request.body, blind},
      [old = key->old, blind](const kv739_result* result) {
        return Written(result, old, blind ? 204 : 201);
      },
      std::move(reply));
}

void DeleteKey(const KeyClient& client, const http::Request& request,
               http::Reply reply) {
  const auto key = ParseKeyRequest(request, {"old"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  WriteKey(
      client, request, {.key = key->key},
      [old = key->old](const kv739_result* result) {
        if (result == nullptr) return NoSuchKey();
        return old ? Bytes(result) : EmptyAnswer(204);
      },
      std::move(reply));
}

}  // namespace kv739::gateway
