#include "server/frontend/http/keys/actions.h"

#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/text/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/key_write.h"
#include "server/frontend/http/keys/keys.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {
namespace {

http::Response AnswerAction(kv::Action action, const kv::Result& result) {
  if (kv::RowOf(action).needs_existing_key && result.version == 0) {
    return NoSuchKey();
  }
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

Parameter ParameterOf(kv::Option option) {
  const kv::OptionRow row = kv::Describe(option);
  return {.name = row.name,
          .type = row.type == kv::OptionRow::Type::kSigned
                      ? Parameter::Type::kSigned
                      : Parameter::Type::kUnsigned};
}

void RunAction(kv::Action action, const KeyClient& client,
               const RouteRequest& request, http::Reply reply) {
  if (request.body.size() > kv::kMaxValueBytes) {
    return reply(ValueTooLong(request.body.size()));
  }
  auto parsed = ParseKeyRequest(action, request);
  if (!parsed.ok()) return reply(BadRequest(parsed.status()));
  parsed->value = request.body;
  WriteKey(client, request, *std::move(parsed),
           std::bind_front(AnswerAction, action), std::move(reply));
}

}  // namespace kv739::http_frontend
