#include "server/frontend/http/admin/namespaces.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/text/text.h"
#include "kv/text/units.h"
#include "server/auth/prefix_visibility.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/request.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

struct NamespaceNumber {
  const char* field;
  void (v1::NamespaceSettings::*set)(uint64_t);
};
constexpr NamespaceNumber kNamespaceNumbers[] = {
    {"max_keys", &v1::NamespaceSettings::set_max_keys},
    {"max_bytes", &v1::NamespaceSettings::set_max_bytes},
    {"ttl_ms", &v1::NamespaceSettings::set_ttl_ms},
    {"max_ttl_ms", &v1::NamespaceSettings::set_max_ttl_ms},
    {"max_keys_per_second", &v1::NamespaceSettings::set_max_keys_per_second},
    {"max_bytes_per_second", &v1::NamespaceSettings::set_max_bytes_per_second},
};

absl::Status ReadNamespaceSettings(const Json& body,
                                   v1::ChangeNamespaceRequest* out) {
  if (const auto sorted = body.find("sorted"); sorted != body.end()) {
    if (!sorted->is_boolean()) {
      return absl::InvalidArgumentError("'sorted' must be true or false");
    }
    out->mutable_settings()->set_sorted(sorted->get<bool>());
    out->add_fields("sorted");
  }
  for (const NamespaceNumber& number : kNamespaceNumbers) {
    const auto given = body.find(number.field);
    if (given == body.end()) continue;
    uint64_t value = 0;
    if (!given->is_null() &&
        (!ParseDigits(ScalarText(*given), &value) || value == 0)) {
      return absl::InvalidArgumentError(
          absl::StrCat("'", number.field,
                       "' must be a whole number above 0, or null for none"));
    }
    (out->mutable_settings()->*number.set)(value);
    out->add_fields(number.field);
  }
  return absl::OkStatus();
}

absl::StatusOr<v1::ChangeNamespaceRequest> ParseNamespaceRequest(
    const RouteRequest& request, bool with_prefix) {
  std::vector<absl::string_view> known = {"sorted"};
  for (const NamespaceNumber& number : kNamespaceNumbers) {
    known.emplace_back(number.field);
  }
  if (with_prefix) known.emplace_back("prefix");
  const absl::StatusOr<std::string> name = NamespaceInPath(request);
  if (!name.ok()) return name.status();
  const absl::StatusOr<Json> body = ParseObject(request.body, known);
  if (!body.ok()) return body.status();
  v1::ChangeNamespaceRequest parsed;
  parsed.mutable_settings()->set_name(*name);
  if (with_prefix) {
    const absl::StatusOr<std::string> prefix = BytesOf(*body, "prefix");
    if (!prefix.ok()) return prefix.status();
    parsed.mutable_settings()->set_prefix(*prefix);
  }
  absl::Status status = ReadNamespaceSettings(*body, &parsed);
  if (!status.ok()) return status;
  return parsed;
}

// An empty `name` selects all.
http::Response SelectedNamespaces(Json list, const std::string& name,
                                  const server::Caller& caller) {
  for (Json& one : list["namespaces"]) {
    const absl::StatusOr<std::string> prefix = BytesOf(one, "prefix");
    if (!prefix.ok() || !server::MaySeePrefix(caller, *prefix)) {
      one["prefix"] = nullptr;
    }
    if (one["name"] == name) return JsonAnswer(one);
  }
  return name.empty() ? JsonAnswer(list) : NoSuchNamespace();
}

}  // namespace

http::Response NoSuchNamespace() {
  return http::Error(404, "no_such_namespace",
                     "there is no namespace with this name",
                     "see /v1/namespaces");
}

absl::StatusOr<std::string> NamespaceInPath(const RouteRequest& request) {
  absl::StatusOr<std::string> name = request.DecodedTail();
  if (!name.ok() || IsUtf8(*name)) return name;
  return absl::InvalidArgumentError("the name of the namespace is not UTF-8");
}

absl::StatusOr<v1::AddNamespaceRequest> ParseAddNamespace(
    const RouteRequest& request) {
  const auto parsed = ParseNamespaceRequest(request, /*with_prefix=*/true);
  if (!parsed.ok()) return parsed.status();
  v1::AddNamespaceRequest add;
  *add.mutable_settings() = parsed->settings();
  return add;
}

absl::StatusOr<v1::ChangeNamespaceRequest> ParseChangeNamespace(
    const RouteRequest& request) {
  return ParseNamespaceRequest(request, /*with_prefix=*/false);
}

http::Reply SelectNamespaces(const RouteRequest& request, http::Reply reply) {
  return [name = NamespaceInPath(request), caller = request.caller,
          reply = std::move(reply)](http::Response all) mutable {
    if (!name.ok()) return reply(BadRequest(name.status()));
    if (all.status != 200) return reply(std::move(all));
    reply(SelectedNamespaces(Json::parse(all.body), *name, caller));
  };
}

}  // namespace kv739::http_frontend
