#include "server/frontend/http/compat/older_routes.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/operation_json.h"
#include "kv/text/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/compat/workers.h"
#include "server/frontend/http/keys/key_write.h"
#include "server/frontend/http/keys/scan.h"
#include "server/frontend/http/request.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

std::string Stored(const Placement& placement) {
  return absl::StrCat("Stored successfully. {Synchronous Replicas: [",
                      absl::StrJoin(placement.synchronous, ", "),
                      "]}, {Asynchronous Replica: ",
                      placement.asynchronous.empty()
                          ? "none"
                          : absl::StrJoin(placement.asynchronous, ", "),
                      "}");
}

http::Response SetResponse(absl::string_view key, const kv::Result& result) {
  Json json = {{"key", ValueJson(key)}};
  AddVersion(result.version, &json);
  json["existed"] = result.found;
  return JsonAnswer(json);
}

kv::Request BlindDelete(const std::string& key) {
  kv::Request request = KeyRequest(kv::Action::kDelete, key);
  request.options.Set(kv::Option::kBlind);
  return request;
}

}  // namespace

void OlderRoutes::GetText(const RouteRequest& request,
                          http::Reply reply) const {
  const auto key = request.DecodedTail();
  if (!key.ok()) return reply(BadRequest(key.status()));
  client_for_(request).Execute(
      KeyRequest(kv::Action::kGet, *key),
      [this, reply = std::move(reply)](kv::Result& result) mutable {
        if (!result.ok()) return reply(Failure(result));
        if (!result.found) return reply(NoSuchKey());
        reply(TextAnswer(absl::StrCat("Value: ", result.value, " (Source: ",
                                      WorkerAt(*map_(), result.leader), ")")));
      });
}

void OlderRoutes::PutText(const RouteRequest& request,
                          http::Reply reply) const {
  auto key = request.DecodedTail();
  if (!key.ok()) return reply(BadRequest(key.status()));
  kv::Request set = KeyRequest(kv::Action::kPut, *key, request.body);
  set.options.Set(kv::Option::kBlind);
  WriteKey(
      client_for_(request), request, std::move(set),
      [this, key = *key](const kv::Result& result) {
        return TextAnswer(
            Stored(PlacementOf(*map_(), key, result.leader, is_up_)));
      },
      std::move(reply));
}

void OlderRoutes::DeleteText(const RouteRequest& request,
                             http::Reply reply) const {
  const auto key = request.DecodedTail();
  if (!key.ok()) return reply(BadRequest(key.status()));
  WriteKey(
      client_for_(request), request, BlindDelete(*key),
      [](const kv::Result& result) {
        return !result.found ? NoSuchKey()
                             : TextAnswer("Deleted successfully.");
      },
      std::move(reply));
}

void OlderRoutes::Workers(const RouteRequest& /*request*/,
                          http::Reply reply) const {
  Json json = Json::array();
  const Map map = map_();
  for (const Worker& worker : WorkersOf(*map)) {
    if (!is_up_(worker.node->id)) continue;
    json.push_back(
        {{"id", worker.name}, {"server", worker.node->address.ToString()}});
  }
  reply(JsonAnswer(json));
}

void OlderRoutes::WorkerKeys(const RouteRequest& request,
                             http::Reply reply) const {
  PageRequest page;
  const absl::Status cursor =
      ParseCursor(request.parameters.Text("after"), &page.scan);
  if (!cursor.ok()) return reply(BadRequest(cursor));
  const absl::string_view name = request.Tail();
  const Map map = map_();
  for (const Worker& worker : WorkersOf(*map)) {
    if (worker.name != name) continue;
    page.limit = request.parameters.Count("limit").value_or(kDefaultPage);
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

void OlderRoutes::Get(const RouteRequest& request, http::Reply reply) const {
  const std::string key(request.parameters.Text("key"));
  client_for_(request).Execute(
      KeyRequest(kv::Action::kGet, key),
      [key, reply = std::move(reply)](kv::Result& result) mutable {
        if (!result.ok()) return reply(Failure(result));
        if (!result.found) return reply(NoSuchKey());
        Json json = {{"key", ValueJson(key)},
                     {"value", ValueJson(result.value)}};
        AddVersion(result.version, &json);
        AddAttributes(result, &json);
        reply(JsonAnswer(json));
      },
      KeyClient::Callback::kSlow);
}

void OlderRoutes::Set(const RouteRequest& request, http::Reply reply) const {
  const auto body = ParseObject(request.body, {"key", "value", "if_version"});
  if (!body.ok()) return reply(BadRequest(body.status()));
  const auto key = BytesOf(*body, "key");
  if (!key.ok()) return reply(BadRequest(key.status()));
  const auto value = BytesOf(*body, "value");
  if (!value.ok()) return reply(BadRequest(value.status()));
  if (value->size() > kv::kMaxValueBytes) {
    return reply(ValueTooLong(value->size()));
  }
  kv::Request put = KeyRequest(kv::Action::kPut, *key, *value);
  if (const absl::Status s = ReadOptions(*body, &put); !s.ok()) {
    return reply(BadRequest(s));
  }
  const bool conditional = put.IsConditional();
  WriteKey(
      client_for_(request), request, std::move(put),
      [key = *key, conditional](const kv::Result& result) {
        return conditional && !result.swapped
                   ? VersionDiffers(409, result.version)
                   : SetResponse(key, result);
      },
      std::move(reply));
}

void OlderRoutes::Delete(const RouteRequest& request, http::Reply reply) const {
  const std::string key(request.parameters.Text("key"));
  WriteKey(
      client_for_(request), request, BlindDelete(key),
      [](const kv::Result& result) {
        return JsonAnswer({{"existed", result.found}});
      },
      std::move(reply));
}

}  // namespace kv739::http_frontend
