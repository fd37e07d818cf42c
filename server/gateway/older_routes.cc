#include "server/gateway/older_routes.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/report/value_json.h"
#include "server/gateway/answer.h"
#include "server/gateway/request.h"
#include "server/gateway/scan.h"
#include "server/gateway/workers.h"
#include "server/http/error.h"

namespace kv739::gateway {
namespace {

constexpr absl::string_view kTextPath = "/api/kv/";
constexpr absl::string_view kWorkerPath = "/api/kv/worker/";

std::string ValueOf(const KeyAnswer& answer) {
  size_t length = 0;
  const char* const value = kv739_result_value(answer.result, &length);
  return {value, length};
}

absl::StatusOr<std::string> TextKey(const http::Request& request) {
  const auto parameters = Parameters::Parse(request.query, {});
  if (!parameters.ok()) return parameters.status();
  return KeyInPath(request.path, kTextPath);
}

// Of ?key=...
absl::StatusOr<std::string> QueryKey(const http::Request& request) {
  const auto parameters = Parameters::Parse(request.query, {"key"});
  if (!parameters.ok()) return parameters.status();
  const std::string* const key = parameters->Find("key");
  if (key == nullptr) {
    return absl::InvalidArgumentError("the parameter 'key' is missing");
  }
  if (absl::Status status = CheckKey(*key); !status.ok()) return status;
  return *key;
}

std::string Stored(const Placement& placement) {
  return absl::StrCat("Stored successfully. {Synchronous Replicas: [",
                      absl::StrJoin(placement.synchronous, ", "),
                      "]}, {Asynchronous Replica: ",
                      absl::StrJoin(placement.asynchronous, ", "), "}");
}

}  // namespace

void OlderRoutes::GetText(const http::Request& request,
                          http::Reply reply) const {
  const auto key = TextKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  client_for_(request).Get(
      *key, [this, reply = std::move(reply)](const KeyAnswer& answer) mutable {
        if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
        if (answer.code == 1) return reply(NoSuchKey());
        reply(TextAnswer(absl::StrCat(
            "Value: ", ValueOf(answer), " (Source: ",
            WorkerAt(*map_(), kv739_result_server(answer.result)), ")")));
      });
}

void OlderRoutes::PutText(const http::Request& request,
                          http::Reply reply) const {
  auto key = TextKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  if (request.body.size() > KV739_MAX_VALUE) {
    return reply(ValueTooLong(request.body.size()));
  }
  client_for_(request).Set(
      *key, request.body,
      [this, key = *key,
       reply = std::move(reply)](const KeyAnswer& answer) mutable {
        if (answer.code < 0) {
          return reply(Failure(answer.code, answer.problem));
        }
        reply(TextAnswer(Stored(
            PlacementOf(*map_(), key, kv739_result_server(answer.result)))));
      });
}

void OlderRoutes::DeleteText(const http::Request& request,
                             http::Reply reply) const {
  const auto key = TextKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  client_for_(request).Delete(*key, [reply = std::move(reply)](
                                        const KeyAnswer& answer) mutable {
    if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
    reply(answer.code == 1 ? NoSuchKey() : TextAnswer("Deleted successfully."));
  });
}

void OlderRoutes::Workers(const http::Request& request,
                          http::Reply reply) const {
  const auto parameters = Parameters::Parse(request.query, {});
  if (!parameters.ok()) return reply(BadRequest(parameters.status()));
  Json json = Json::array();
  const Map map = map_();
  for (const Worker& worker : WorkersOf(*map)) {
    json.push_back(
        {{"id", worker.name}, {"server", worker.node->address.ToString()}});
  }
  reply(JsonAnswer(json));
}

void OlderRoutes::WorkerKeys(const http::Request& request,
                             http::Reply reply) const {
  const auto parameters = Parameters::Parse(request.query, {"limit", "after"});
  if (!parameters.ok()) return reply(BadRequest(parameters.status()));
  const auto limit = parameters->Count("limit", kDefaultPage, kLargestPage);
  if (!limit.ok()) return reply(BadRequest(limit.status()));
  const std::string* const after = parameters->Find("after");
  const auto cursor = ParseCursor(after == nullptr ? "" : *after);
  if (!cursor.ok()) return reply(BadRequest(cursor.status()));
  const absl::string_view name =
      absl::string_view(request.path).substr(kWorkerPath.size());
  const Map map = map_();
  for (const Worker& worker : WorkersOf(*map)) {
    if (worker.name != name) continue;
    PageRequest page;
    page.limit = *limit;
    page.cursor = *cursor;
    page.slots = SlotsOf(*map, worker);
    page.function = map->slot_function;
    page.begin = {{"worker", worker.name},
                  {"server", worker.node->address.ToString()}};
    return GivePage(client_for_(request), std::move(page), std::move(reply));
  }
  reply(http::Error(404, "no_such_worker",
                    absl::StrCat("there is no worker '", name, "'"),
                    "/api/kv/workers lists them"));
}

void OlderRoutes::Get(const http::Request& request, http::Reply reply) const {
  const auto key = QueryKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  client_for_(request).Get(*key, [key = *key, reply = std::move(reply)](
                                     const KeyAnswer& answer) mutable {
    if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
    if (answer.code == 1) return reply(NoSuchKey());
    reply(JsonAnswer({{"key", command::ValueJson(key)},
                      {"value", command::ValueJson(ValueOf(answer))},
                      {"version", kv739_result_version(answer.result)}}));
  });
}

void OlderRoutes::Set(const http::Request& request, http::Reply reply) const {
  const auto body = ParseObject(request.body, {"key", "value", "if_version"});
  if (!body.ok()) return reply(BadRequest(body.status()));
  const auto key = BytesOf(*body, "key");
  if (!key.ok()) return reply(BadRequest(key.status()));
  if (absl::Status s = CheckKey(*key); !s.ok()) return reply(BadRequest(s));
  const auto value = BytesOf(*body, "value");
  if (!value.ok()) return reply(BadRequest(value.status()));
  if (value->size() > KV739_MAX_VALUE) {
    return reply(ValueTooLong(value->size()));
  }
  const bool conditional = body->contains("if_version");
  uint64_t expected = 0;
  if (conditional) {
    const auto version = VersionOf(*body, "if_version");
    if (!version.ok()) return reply(BadRequest(version.status()));
    expected = *version;
  }
  KeyClient::Done done = [key = *key, conditional, reply = std::move(reply)](
                             const KeyAnswer& answer) mutable {
    if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
    const uint64_t version = kv739_result_version(answer.result);
    if (conditional && answer.code == 1) {
      return reply(http::Error(
          409, "version_differs",
          version == 0 ? "the key does not exist"
                       : absl::StrCat("the key has version ", version),
          "read the key again and decide anew"));
    }
    reply(JsonAnswer({{"key", command::ValueJson(key)},
                      {"version", version},
                      {"existed", kv739_result_found(answer.result) != 0}}));
  };
  if (conditional) {
    client_for_(request).Cas(*key, expected, *value, std::move(done));
  } else {
    client_for_(request).Put(*key, *value, std::move(done));
  }
}

void OlderRoutes::Delete(const http::Request& request,
                         http::Reply reply) const {
  const auto key = QueryKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  client_for_(request).Delete(
      *key, [reply = std::move(reply)](const KeyAnswer& answer) mutable {
        if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
        reply(JsonAnswer({{"existed", answer.code == 0}}));
      });
}

}  // namespace kv739::gateway
