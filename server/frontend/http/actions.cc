#include "server/frontend/http/actions.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/admin/report/operation_json.h"
#include "client/admin/report/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/request.h"

namespace kv739::gateway {
namespace {

absl::StatusOr<kv::Request> ParseAction(kv::Action action,
                                        const http::Request& request) {
  auto key = KeyInPath(request.path, PathBeforeKey(action));
  if (!key.ok()) return key.status();
  const std::vector<kv::Option> options =
      admin::NumberOptions(kv::RowOf(action).options);
  const auto parameters =
      Parameters::Parse(request.query, admin::NamesOf(options));
  if (!parameters.ok()) return parameters.status();
  kv::Request parsed = KeyRequest(action, *std::move(key), request.body);
  for (const kv::Option option : options) {
    const std::string* const text = parameters->Find(kv::Describe(option).name);
    if (text == nullptr) continue;
    const absl::Status status =
        admin::SetOption(option, *text, &parsed.options);
    if (!status.ok()) return status;
  }
  return parsed;
}

http::Response AnswerAction(const kv::Result& result) {
  if (!result.ok()) return Failure(result);
  if (result.label.IsConditional() && !result.swapped) {
    return VersionDiffers(409, result.version);
  }
  Json json = Json::object();
  if (kv::RowOf(result.label.action).returns_new_value) {
    json["value"] = admin::ValueJson(result.value);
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

// The template is the route of append, which takes a value and no options.
void DescribeAction(kv::Action action, Json route, Json* api) {
  const kv::ActionRow& row = kv::RowOf(action);
  Json& post = route["post"];
  post["summary"] = row.summary;
  if (!row.takes_value) post.erase("requestBody");
  Json& item = (*api)["components"]["schemas"]["Batch"]["properties"]
                     ["operations"]["items"]["properties"];
  for (const kv::Option option : admin::NumberOptions(row.options)) {
    const char* const name = kv::Describe(option).name;
    post["parameters"].push_back(
        {{"name", name}, {"in", "query"}, {"schema", SchemaOf(option)}});
    if (!item.contains(name)) item[name] = SchemaOf(option);
  }
  item["op"]["enum"].push_back(row.verb);
  (*api)["paths"][PathBeforeKey(action) + "{key}"] = std::move(route);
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
  client.Execute(*std::move(parsed),
                 [reply = std::move(reply)](kv::Result& result) mutable {
                   reply(AnswerAction(result));
                 });
}

const std::string& OpenApiText() {
  static const auto* const text = [] {
    Json api = Json::parse(kOpenApi.begin(), kOpenApi.end());
    const Json append = api["paths"]["/v1/append/{key}"];
    for (const kv::Action action : ActionsWithRoutes()) {
      if (action != kv::Action::kAppend) DescribeAction(action, append, &api);
    }
    return new std::string(api.dump(2) + "\n");
  }();
  return *text;
}

}  // namespace kv739::gateway
