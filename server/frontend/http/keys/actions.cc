#include "server/frontend/http/keys/actions.h"

#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/text/operation_json.h"
#include "kv/text/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/keys/key_write.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

constexpr kv::OptionMask kTtlMask = kv::MaskOf(kv::Option::kTtl);

absl::StatusOr<kv::Request> ParseAction(kv::Action action,
                                        const http::Request& request) {
  auto key = KeyInPath(request.path, PathBeforeKey(action));
  if (!key.ok()) return key.status();
  const kv::OptionMask mask = kv::RowOf(action).options;
  std::vector<absl::string_view> names = NamesOf(NumberOptions(mask));
  if ((mask & kTtlMask) != 0) names.emplace_back("ttl");
  const auto parameters = Parameters::Parse(request.query, names);
  if (!parameters.ok()) return parameters.status();
  kv::Request parsed = KeyRequest(action, *std::move(key), request.body);
  for (const kv::Option option : NumberOptions(mask & ~kTtlMask)) {
    const std::string* const text = parameters->Find(kv::Describe(option).name);
    if (text == nullptr) continue;
    const absl::Status status = SetOption(option, *text, &parsed.options);
    if (!status.ok()) return status;
  }
  const absl::Status ttl = ReadTtl(request, *parameters, &parsed);
  if (!ttl.ok()) return ttl;
  return parsed;
}

http::Response AnswerAction(kv::Action action, const kv::Result& result) {
  if (kv::RowOf(action).needs_existing_key && result.version == 0)
    return NoSuchKey();
  if (result.label.IsConditional() && !result.swapped) {
    return VersionDiffers(409, result.version);
  }
  Json json = Json::object();
  if (kv::RowOf(action).returns_new_value) {
    json["value"] = ValueJson(result.value);
  }
  json["existed"] = result.found;
  json["version"] = absl::StrCat(result.version);
  http::Response response = JsonAnswer(json);
  response.headers.emplace_back("ETag", ETag(result.version));
  return response;
}

Json SchemaOf(kv::Option option) {
  const bool is_signed =
      kv::Describe(option).type == kv::OptionRow::Type::kSigned;
  return {{"type", "integer"}, {"format", is_signed ? "int64" : "uint64"}};
}

// The template is the route of append, which takes a value and a time to live.
Json DescribeAction(kv::Action action, Json route) {
  const kv::ActionRow& row = kv::RowOf(action);
  Json& post = route["post"];
  post["summary"] = row.summary;
  if (!row.takes_value) post.erase("requestBody");
  if ((row.options & kTtlMask) == 0) {
    post["parameters"] = Json::array({post["parameters"].front()});  // the key
  }
  for (const kv::Option option : NumberOptions(row.options & ~kTtlMask)) {
    post["parameters"].push_back({{"name", kv::Describe(option).name},
                                  {"in", "query"},
                                  {"schema", SchemaOf(option)}});
  }
  return route;
}

void DescribeOperation(const kv::ActionRow& row, Json* fields) {
  for (const kv::Option option : NumberOptions(row.options)) {
    const char* const name = kv::Describe(option).name;
    if (!fields->contains(name)) (*fields)[name] = SchemaOf(option);
  }
  (*fields)["op"]["enum"].push_back(row.verb);
}

}  // namespace

std::vector<kv::Action> ActionsWithRoutes() {
  std::vector<kv::Action> actions;
  for (const kv::Action action : kv::kActions) {
    if (kv::RowOf(action).kind == kv::ActionRow::Kind::kWrite &&
        action != kv::Action::kPut && action != kv::Action::kDelete) {
      actions.push_back(action);
    }
  }
  return actions;
}

std::string PathBeforeKey(kv::Action action) {
  return absl::StrCat("/v1/", kv::RowOf(action).verb, "/");
}

void RunAction(kv::Action action, const KeyClient& client,
               const http::Request& request, http::Reply reply) {
  if (request.body.size() > kv::kMaxValueBytes) {
    return reply(ValueTooLong(request.body.size()));
  }
  auto parsed = ParseAction(action, request);
  if (!parsed.ok()) return reply(BadRequest(parsed.status()));
  WriteKey(client, request, *std::move(parsed),
           std::bind_front(AnswerAction, action), std::move(reply));
}

const std::string& OpenApiText() {
  static const auto* const text = [] {
    Json api = Json::parse(kOpenApi.begin(), kOpenApi.end());
    const Json append = api["paths"]["/v1/append/{key}"];
    for (const kv::Action action : ActionsWithRoutes()) {
      Json& route = api["paths"][PathBeforeKey(action) + "{key}"];
      if (route.is_null()) route = DescribeAction(action, append);
      DescribeOperation(
          kv::RowOf(action),
          &api["components"]["schemas"]["Operation"]["properties"]);
    }
    return new std::string(api.dump(2) + "\n");
  }();
  return *text;
}

}  // namespace kv739::gateway
