#include "server/gateway/keys.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/gateway/answer.h"
#include "server/gateway/request.h"
#include "server/http/error.h"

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

http::Response Differs(uint64_t version) {
  http::Response response =
      http::Error(412, "version_differs",
                  version == 0 ? "the key does not exist"
                               : absl::StrCat("the key has version ", version),
                  "read the key again and decide anew");
  SetVersion(version, &response);
  return response;
}

http::Response AnswerGet(const KeyAnswer& answer, const VersionMatch& match,
                         const VersionMatch& none_match) {
  if (answer.code < 0) return Failure(answer.code, answer.problem);
  const uint64_t version =
      answer.code == 0 ? kv739_result_version(answer.result) : 0;
  if (match.given && !match.Matches(version)) return Differs(version);
  if (version == 0) return NoSuchKey();
  http::Response response =
      none_match.Matches(version) ? EmptyAnswer(304) : Bytes(answer.result);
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

// A write that If-Match or If-None-Match allows only for some versions. It is
// made for the version that the key has, and tried again when that changes.
struct ConditionalWrite {
  static constexpr int kTries = 20;

  explicit ConditionalWrite(KeyClient of) : client(std::move(of)) {}

  KeyClient client;
  std::string key;
  std::optional<std::string> value;  // none: the key is deleted
  bool old = false;
  VersionMatch match;
  VersionMatch none_match;
  http::Reply reply;
  int tries = 0;

  bool Allows(uint64_t version) const {
    return (!match.given || match.Matches(version)) &&
           (!none_match.given || !none_match.Matches(version));
  }
};

void WriteFor(uint64_t version, std::shared_ptr<ConditionalWrite> write) {
  if (!write->Allows(version)) return write->reply(Differs(version));
  if (version == 0 && !write->value) return write->reply(NoSuchKey());
  if (write->tries++ == ConditionalWrite::kTries) {
    return write->reply(http::Error(503, "busy_key",
                                    "others change the key all the time",
                                    "ask again, or name one version"));
  }
  KeyClient::Done done = [write](const KeyAnswer& answer) mutable {
    if (answer.code < 0) {
      return write->reply(Failure(answer.code, answer.problem));
    }
    if (answer.code == 0) {
      return write->reply(
          Written(answer.result, write->old, write->value ? 201 : 204));
    }
    WriteFor(kv739_result_version(answer.result), std::move(write));
  };
  if (write->value) {
    write->client.Cas(write->key, version, *write->value, std::move(done));
  } else {
    write->client.DeleteIf(write->key, version, std::move(done));
  }
}

void Write(std::shared_ptr<ConditionalWrite> write) {
  // What it most likely is; otherwise the first try tells.
  const VersionMatch& match = write->match;
  if (match.versions.size() == 1 && !match.any) {
    return WriteFor(match.versions.front(), std::move(write));
  }
  if (write->none_match.any && write->value) {
    return WriteFor(0, std::move(write));
  }
  write->client.Get(write->key, [write](const KeyAnswer& answer) mutable {
    if (answer.code < 0) {
      return write->reply(Failure(answer.code, answer.problem));
    }
    WriteFor(answer.code == 0 ? kv739_result_version(answer.result) : 0,
             std::move(write));
  });
}

// Null: there is no condition.
std::shared_ptr<ConditionalWrite> ConditionOf(const http::Request& request,
                                              const KeyRequest& key,
                                              const KeyClient& client) {
  auto write = std::make_shared<ConditionalWrite>(client);
  write->match = ParseVersionMatch(request.Header("if-match"));
  write->none_match = ParseVersionMatch(request.Header("if-none-match"));
  if (!write->match.given && !write->none_match.given) return nullptr;
  write->key = key.key;
  write->old = key.old;
  return write;
}

}  // namespace

void GetKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  const auto key = ParseKeyRequest(request, {});
  if (!key.ok()) return reply(BadRequest(key.status()));
  client.Get(key->key,
             [reply = std::move(reply),
              match = ParseVersionMatch(request.Header("if-match")),
              none_match = ParseVersionMatch(request.Header("if-none-match"))](
                 const KeyAnswer& answer) mutable {
               reply(AnswerGet(answer, match, none_match));
             });
}

void PutKey(const KeyClient& client, const http::Request& request,
            http::Reply reply) {
  const auto key = ParseKeyRequest(request, {"old"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  if (request.body.size() > KV739_MAX_VALUE) {
    return reply(ValueTooLong(request.body.size()));
  }
  if (auto write = ConditionOf(request, *key, client)) {
    write->value = request.body;
    write->reply = std::move(reply);
    return Write(std::move(write));
  }
  if (!key->old && request.Header("prefer") == "return=minimal") {
    return client.Set(
        key->key, request.body,
        [reply = std::move(reply)](const KeyAnswer& answer) mutable {
          reply(answer.code < 0 ? Failure(answer.code, answer.problem)
                                : Written(answer.result, false, 204));
        });
  }
  client.Put(key->key, request.body,
             [reply = std::move(reply),
              old = key->old](const KeyAnswer& answer) mutable {
               reply(answer.code < 0 ? Failure(answer.code, answer.problem)
                                     : Written(answer.result, old, 201));
             });
}

void DeleteKey(const KeyClient& client, const http::Request& request,
               http::Reply reply) {
  const auto key = ParseKeyRequest(request, {"old"});
  if (!key.ok()) return reply(BadRequest(key.status()));
  if (auto write = ConditionOf(request, *key, client)) {
    write->reply = std::move(reply);
    return Write(std::move(write));
  }
  client.Delete(key->key, [reply = std::move(reply),
                           old = key->old](const KeyAnswer& answer) mutable {
    if (answer.code < 0) {
      return reply(Failure(answer.code, answer.problem));
    }
    if (answer.code == 1) return reply(NoSuchKey());
    reply(old ? Bytes(answer.result) : EmptyAnswer(204));
  });
}

}  // namespace kv739::gateway
