#include "server/frontend/http/key_write.h"

#include <memory>
#include <string>
#include <utility>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/request.h"
#include "server/http/error.h"

namespace kv739::gateway {
namespace {

// It is made for the version that the key has, and retried when that changes.
struct ConditionalWrite {
  static constexpr int kTries = 20;

  KeyClient client;
  std::string key;
  std::optional<std::string> value;
  Conditions conditions;
  WriteResponse respond;
  http::Reply reply;
  int tries = 0;
};

void WriteFor(uint64_t version,
              const std::shared_ptr<ConditionalWrite>& write) {
  if (!write->conditions.Allow(version)) {
    return write->reply(VersionDiffers(412, version));
  }
  if (version == 0 && !write->value) {
    return write->reply(write->respond(nullptr));
  }
  if (write->tries++ == ConditionalWrite::kTries) {
    return write->reply(http::Error(
        503, "busy_key", "the key keeps being changed by other clients",
        "retry, or send If-Match with a single version"));
  }
  KeyClient::Done done = [write](const KeyAnswer& answer) {
    if (answer.code < 0) {
      return write->reply(Failure(answer.code, answer.problem));
    }
    if (answer.code == 0) return write->reply(write->respond(answer.result));
    WriteFor(kv739_result_version(answer.result), write);
  };
  if (write->value) {
    write->client.Cas(write->key, version, *write->value, std::move(done));
  } else {
    write->client.DeleteIf(write->key, version, std::move(done));
  }
}

void WriteIfAllowed(const std::shared_ptr<ConditionalWrite>& write) {
  // Tries the most likely version without reading it first.
  const Conditions& conditions = write->conditions;
  const std::vector<uint64_t>& named = conditions.match.versions;
  if (named.size() == 1 && conditions.Allow(named.front())) {
    return WriteFor(named.front(), write);
  }
  if (conditions.none_match.any && conditions.Allow(0) && write->value) {
    return WriteFor(0, write);
  }
  write->client.Get(write->key, [write](const KeyAnswer& answer) {
    if (answer.code < 0) {
      return write->reply(Failure(answer.code, answer.problem));
    }
    WriteFor(answer.code == 0 ? kv739_result_version(answer.result) : 0, write);
  });
}

}  // namespace

void WriteKey(const KeyClient& client, const http::Request& request,
              const KeyWrite& write, WriteResponse respond, http::Reply reply) {
  if (write.value && write.value->size() > KV739_MAX_VALUE) {
    return reply(ValueTooLong(write.value->size()));
  }
  if (Conditions conditions = ConditionsOf(request); conditions.given()) {
    return WriteIfAllowed(std::make_shared<ConditionalWrite>(ConditionalWrite{
        client, std::string(write.key), std::optional<std::string>(write.value),
        std::move(conditions), std::move(respond), std::move(reply)}));
  }
  KeyClient::Done done =
      [respond = std::move(respond), reply = std::move(reply),
       deletes = !write.value](const KeyAnswer& answer) mutable {
        if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
        reply(respond(deletes && answer.code == 1 ? nullptr : answer.result));
      };
  if (!write.value) {
    client.Delete(write.key, std::move(done));
  } else if (write.blind) {
    client.Set(write.key, *write.value, std::move(done));
  } else {
    client.Put(write.key, *write.value, std::move(done));
  }
}

}  // namespace kv739::gateway
