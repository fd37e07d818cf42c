#include "server/frontend/http/keys/key_write.h"

#include <memory>
#include <utility>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/request.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

// It is made for the version that the key has, and retried when that changes.
struct ConditionalWrite {
  static constexpr int kTries = 20;

  KeyClient client;
  kv::Request request;
  Conditions conditions;
  WriteResponse respond;
  http::Reply reply;
  int tries = 0;
};

http::Response AnswerWrite(WriteResponse& respond, kv::Result& result) {
  if (!result.ok()) return Failure(result);
  http::Response response = respond(result);
  if (result.version != 0) AddAtLeast(result.version, &response);
  return response;
}

void WriteFor(uint64_t version,
              const std::shared_ptr<ConditionalWrite>& write) {
  if (!write->conditions.Allow(version)) {
    return write->reply(VersionDiffers(412, version));
  }
  if (version == 0 && write->request.action != kv::Action::kPut) {
    kv::Result absent;
    return write->reply(write->respond(absent));
  }
  if (write->tries++ == ConditionalWrite::kTries) {
    return write->reply(http::Error(
        503, "busy_key", "the key keeps being changed by other clients",
        "retry, or send If-Match with a single version"));
  }
  write->request.options.Set(kv::Option::kIfVersion, version);
  write->client.Execute(write->request, [write](kv::Result& result) {
    if (result.ok() && !result.swapped) return WriteFor(result.version, write);
    write->reply(AnswerWrite(write->respond, result));
  });
}

void WriteIfAllowed(const std::shared_ptr<ConditionalWrite>& write) {
  // Tries the most likely version without reading it first.
  const Conditions& conditions = write->conditions;
  const std::vector<uint64_t>& named = conditions.match.versions;
  if (named.size() == 1 && conditions.Allow(named.front())) {
    return WriteFor(named.front(), write);
  }
  if (conditions.none_match.any && conditions.Allow(0) &&
      write->request.action == kv::Action::kPut) {
    return WriteFor(0, write);
  }
  kv::Request get = KeyRequest(kv::Action::kGet, write->request.key);
  get.extension = kv::Extend();  // a collection has a version too
  write->client.Execute(std::move(get), [write](kv::Result& result) {
    if (!result.ok()) return write->reply(Failure(result));
    write->client = write->client.Admitted();
    WriteFor(result.version, write);
  });
}

}  // namespace

void WriteKey(const KeyClient& client, const http::Request& request,
              kv::Request write, WriteResponse respond, http::Reply reply,
              bool needs_old) {
  if (write.value.size() > kv::kMaxValueBytes) {
    return reply(ValueTooLong(write.value.size()));
  }
  if (write.action == kv::Action::kPut && !needs_old)
    write.takes = kv::Takes::kNothing;
  if (Conditions conditions = ConditionsOf(request); conditions.given()) {
    if (write.IsConditional()) {
      return reply(BadRequest(absl::InvalidArgumentError(
          "if_version cannot be combined with If-Match or If-None-Match")));
    }
    if (auto denial = client.Deny(write)) return reply(*std::move(denial));
    write.options.Clear(kv::Option::kBlind);
    return WriteIfAllowed(std::make_shared<ConditionalWrite>(
        ConditionalWrite{client, std::move(write), std::move(conditions),
                         std::move(respond), std::move(reply)}));
  }
  client.Execute(
      std::move(write),
      [respond = std::move(respond), reply = std::move(reply)](
          kv::Result& result) mutable { reply(AnswerWrite(respond, result)); });
}

}  // namespace kv739::http_frontend
