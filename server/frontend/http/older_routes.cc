#include "server/frontend/http/older_routes.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/key_write.h"
#include "server/frontend/http/request.h"
#include "server/frontend/http/scan.h"
#include "server/frontend/http/workers.h"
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

http::Response SetResponse(absl::string_view key, const kv739_result* result) {
  Json json = {{"key", admin::ValueJson(key)}};
  AddVersion(kv739_result_version(result), &json);
  json["existed"] = kv739_result_found(result) != 0;
  return JsonAnswer(json);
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
  WriteKey(
      client_for_(request), request, {*key, request.body, /*blind=*/true},
      [this, key = *key](const kv739_result* result) {
        return TextAnswer(
            Stored(PlacementOf(*map_(), key, kv739_result_server(result))));
      },
      std::move(reply));
}

void OlderRoutes::DeleteText(const http::Request& request,
                             http::Reply reply) const {
  const auto key = TextKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  WriteKey(
      client_for_(request), request, {.key = *key},
      [](const kv739_result* result) {
        return result == nullptr ? NoSuchKey()
                                 : TextAnswer("Deleted successfully.");
      },
      std::move(reply));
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
    return GivePage(client_for_(request), std::move(page),
                    request.response_memory, std::move(reply));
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
    Json json = {{"key", admin::ValueJson(key)},
                 {"value", admin::ValueJson(ValueOf(answer))}};
    AddVersion(kv739_result_version(answer.result), &json);
    reply(JsonAnswer(json));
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
  if (!body->contains("if_version")) {
    return WriteKey(
        client_for_(request), request, {*key, *value},
        [key = *key](const kv739_result* result) {
          return SetResponse(key, result);
        },
        std::move(reply));
  }
  if (ConditionsOf(request).given()) {
    return reply(BadRequest(absl::InvalidArgumentError(
        "if_version cannot be combined with If-Match or If-None-Match")));
  }
  const auto expected = VersionOf(*body, "if_version");
  if (!expected.ok()) return reply(BadRequest(expected.status()));
  client_for_(request).Cas(
      *key, *expected, *value,
      [key = *key, reply = std::move(reply)](const KeyAnswer& answer) mutable {
        if (answer.code < 0) return reply(Failure(answer.code, answer.problem));
        reply(answer.code == 1
                  ? VersionDiffers(409, kv739_result_version(answer.result))
                  : SetResponse(key, answer.result));
      });
}

void OlderRoutes::Delete(const http::Request& request,
                         http::Reply reply) const {
  const auto key = QueryKey(request);
  if (!key.ok()) return reply(BadRequest(key.status()));
  WriteKey(
      client_for_(request), request, {.key = *key},
      [](const kv739_result* result) {
        return JsonAnswer({{"existed", result != nullptr}});
      },
      std::move(reply));
}

}  // namespace kv739::gateway
