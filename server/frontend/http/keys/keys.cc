#include "server/frontend/http/keys/keys.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/text/json_fields.h"
#include "kv/text/units.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/key_write.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {
namespace {

absl::Status ReadConsistency(const Parameters& parameters, kv::Request* get) {
  get->stale = parameters.Flag("stale");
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

http::Response Bytes(kv::Result* result) {
  http::Response response;
  response.content_type = "application/octet-stream";
  if (!kv::IsCollection(result->type)) response.body = std::move(result->value);
  if (result->type != kv::ValueType::kBytes) {
    response.headers.emplace_back("KV739-Type", kv::NameOf(result->type));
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

void ReadKey(const KeyClient& client, const kv::Request& get,
             const Conditions& conditions, bool is_head, http::Reply reply) {
  client.Execute(get, [=, done = std::move(reply)](kv::Result& result) mutable {
    if (is_head && result.code == kv::Code::kWrongType) {
      kv::Request root = get;
      root.extension = kv::Extend();  // a collection has a version too
      return ReadKey(client, root, conditions, false, std::move(done));
    }
    http::Response response = AnswerGet(&result, conditions);
    if (get.at_least && result.ok()) {
      AddAtLeast(std::max(result.version, result.read_floor), &response);
    }
    done(std::move(response));
  });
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

absl::StatusOr<kv::Request> ParseKeyRequest(kv::Action action,
                                            const RouteRequest& request) {
  auto key = request.DecodedTail();
  if (!key.ok()) return key.status();
  kv::Request parsed = KeyRequest(action, *std::move(key));
  const absl::Status status =
      parsed.IsWrite() ? ReadWriteOptions(request, &parsed)
                       : ReadConsistency(request.parameters, &parsed);
  if (!status.ok()) return status;
  return parsed;
}

void GetKey(const KeyClient& client, const RouteRequest& request,
            http::Reply reply) {
  auto get = ParseKeyRequest(kv::Action::kGet, request);
  if (!get.ok()) return reply(BadRequest(get.status()));
  ReadKey(client, *get, ConditionsOf(request), request.is_head,
          std::move(reply));
}

void PutKey(const KeyClient& client, const RouteRequest& request,
            http::Reply reply) {
  auto put = ParseKeyRequest(kv::Action::kPut, request);
  if (!put.ok()) return reply(BadRequest(put.status()));
  const bool old = request.parameters.Flag("old");
  const bool blind = !old && request.Header("prefer") == "return=minimal" &&
                     !ConditionsOf(request).given();
  put->value = request.body;
  if (blind) put->options.Set(kv::Option::kBlind);
  WriteKey(
      client, request, *std::move(put),
      [old, blind](kv::Result& result) {
        return Written(&result, old, blind ? 204 : 201);
      },
      std::move(reply), old);
}

void DeleteKey(const KeyClient& client, const RouteRequest& request,
               http::Reply reply) {
  auto deletion = ParseKeyRequest(kv::Action::kDelete, request);
  if (!deletion.ok()) return reply(BadRequest(deletion.status()));
  const bool old = request.parameters.Flag("old");
  if (!old && !deletion->IsConditional()) {
    deletion->options.Set(kv::Option::kBlind);
  }
  WriteKey(
      client, request, *std::move(deletion),
      [old](kv::Result& result) {
        if (!result.found) return NoSuchKey();
        if (!old) return EmptyAnswer(204);
        http::Response response = Bytes(&result);
        if (kv::IsCollection(result.type)) response.status = 204;
        return response;
      },
      std::move(reply));
}

}  // namespace kv739::http_frontend
