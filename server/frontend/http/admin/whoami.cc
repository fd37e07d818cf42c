#include "server/frontend/http/admin/whoami.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "kv/text/value_json.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {
namespace {

// A token counts instead of a certificate, as on every other route.
absl::StatusOr<server::Caller> CallerOf(const server::Access& access,
                                        const http::Request& request) {
  const absl::string_view header = request.Header("authorization");
  if (header.empty()) return request.caller;
  absl::StatusOr<server::Caller> caller = access.OfHeader(header);
  if (caller.ok() && *caller == nullptr) return request.caller;
  return caller;
}

void DescribeCaller(const Principal& caller, Json* json) {
  (*json)["authenticated"] = true;
  (*json)["name"] = caller.name;
  (*json)["method"] = caller.token.empty() ? "certificate" : "token";
  for (const Grant& grant : caller.grants) {
    (*json)["grants"].push_back(
        {{"role", RoleName(grant.role)}, {"prefix", ValueJson(grant.prefix)}});
  }
  if (caller.expires_unix == 0) return;
  (*json)["expires"] = absl::FormatTime(
      "%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(caller.expires_unix),
      absl::UTCTimeZone());
}

}  // namespace

http::Response WhoAmI(const server::Access& access,
                      const http::Request& request) {
  const absl::StatusOr<server::Caller> found = CallerOf(access, request);
  const server::Caller caller = found.value_or(nullptr);
  const absl::Status known =
      found.ok() ? access.CheckKnown(caller) : found.status();
  Json json = {{"authenticated", false}, {"name", nullptr},
               {"method", "none"},       {"grants", Json::array()},
               {"expires", nullptr},     {"problem", nullptr}};
  if (caller != nullptr && !absl::IsUnauthenticated(known)) {
    DescribeCaller(*caller, &json);
  }
  if (known.ok()) return JsonAnswer(json);
  json["problem"] = std::string(known.message());
  if (!found.ok() || caller != nullptr) {
    access.Note(caller, request.client,
                absl::StrCat(request.method, " ", request.path), "", known);
  }
  return JsonAnswer(json);
}

}  // namespace kv739::http_frontend
