#include "server/frontend/http/keys/keys.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/text/json_fields.h"
#include "kv/text/units.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/key_write.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

constexpr absl::string_view kPath = "/v1/kv/";

struct KeyInRoute {
  kv::Request request;
  bool old = false;  // the old value is wanted
};

absl::Status ReadConsistency(const Parameters& parameters, kv::Request* get) {
  const auto stale = parameters.Flag("stale");
  if (!stale.ok()) return stale.status();
  get->stale = *stale;
  if (parameters.Find("at_least") == nullptr) return absl::OkStatus();
  get->stale = true;
  absl::string_view digits = parameters.Text("at_least");
  // An ETag has quotes.
  if (absl::ConsumePrefix(&digits, "\"")) absl::ConsumeSuffix(&digits, "\"");
  if (ParseDigits(digits, &get->at_least.emplace())) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "at_least must be a version, such as the header KV739-At-Least of an "
      "earlier response, or 0");
}

absl::StatusOr<KeyInRoute> ParseKeyInRoute(
    kv::Action action, const http::Request& request,
    const std::vector<absl::string_view>& known) {
  auto key = KeyInPath(request.path, kPath);
  if (!key.ok()) return key.status();
  const auto parameters = Parameters::Parse(request.query, known);
  if (!parameters.ok()) return parameters.status();
  const auto old = parameters->Flag("old");
  if (!old.ok()) return old.status();
  KeyInRoute parsed{KeyRequest(action, *std::move(key)), *old};
  const absl::Status status =
      parsed.request.IsWrite() ? ReadTtl(request, *parameters, &parsed.request)
                               : ReadConsistency(*parameters, &parsed.request);
  if (!status.ok()) return status;
  return parsed;
}

http::Response Bytes(kv::Result* result) {
  http::Response response;
  response.content_type = "application/octet-stream";
  response.body = std::move(result->value);
  if (result->is_hash()) {
    response.headers.emplace_back("KV739-Type", "hash");
  }
  return response;
}

void SetVersion(uint64_t version, http::Response* response) {
  if (version != 0) response->headers.emplace_back("ETag", ETag(version));
}

http::Response AnswerGet(kv::Result* result, const Conditions& conditions) {
  if (!result->ok()) return Failure(*result);
  const uint64_t version = result->version;
  if (conditions.match.given && !conditions.match.Matches(version)) {
    return VersionDiffers(412, version);
  }
  if (version == 0) return NoSuchKey();
  http::Response response =
      conditions.none_match.Matches(version) ? EmptyAnswer(304) : Bytes(result);
  SetVersion(version, &response);
  if (result->expiry != 0) {
    response.headers.emplace_back("KV739-TTL",
                                  absl::StrCat(result->ttl_ms, "ms"));
    response.headers.emplace_back("KV739-Expiry", absl::StrCat(result->expiry));
  }
  return response;
}

// Of a write that was done.
http::Response Written(kv::Result* result, bool old, int status) {
  const bool found = result->found;
  http::Response response =
      old && found ? Bytes(result) : EmptyAnswer(found ? 204 : status);
  SetVersion(result->version, &response);
  return response;
}

}  // namespace

void GetKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  auto key = ParseKeyInRoute(kv::Action::kGet, request, {"stale", "at_least"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  const bool in_session = key->request.at_least.has_value();
  client.Execute(std::move(key->request),
                 [reply = std::move(reply), conditions = ConditionsOf(request),
                  in_session](kv::Result& result) mutable {
                   http::Response response = AnswerGet(&result, conditions);
                   if (in_session && result.ok()) {
                     AddAtLeast(std::max(result.version, result.read_floor),
                                &response);
                   }
                   reply(std::move(response));
                 });
}

void PutKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  auto key =
      ParseKeyInRoute(kv::Action::kPut, request, {"old", "ttl", "ttl_ms"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  const bool blind = !key->old &&
                     request.Header("prefer") == "return=minimal" &&
                     !ConditionsOf(request).given();
  kv::Request put = std::move(key->request);
  put.value = request.body;
  if (blind) put.options.Set(kv::Option::kBlind);
  WriteKey(
      client, request, std::move(put),
      [old = key->old, blind](kv::Result& result) {
        return Written(&result, old, blind ? 204 : 201);
      },
      std::move(reply));
}

void DeleteKey(const KeyClient& client, const http::Request& request,
               http::Reply reply) {
  auto key = ParseKeyInRoute(kv::Action::kDelete, request, {"old"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  WriteKey(
      client, request, std::move(key->request),
      [old = key->old](kv::Result& result) {
        if (!result.found) return NoSuchKey();
        return old ? Bytes(&result) : EmptyAnswer(204);
      },
      std::move(reply));
}

}  // namespace kv739::gateway
