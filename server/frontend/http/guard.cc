#include "server/frontend/http/guard.h"

#include <arpa/inet.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "raft/planted.h"
#include "server/frontend/http/host_names.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

// "Db1.example.com.:8080" and "[::1]:8080" without port, brackets and dot.
std::string HostOf(absl::string_view authority) {
  if (absl::ConsumePrefix(&authority, "[")) {
    return std::string(authority.substr(0, authority.find(']')));
  }
  authority = authority.substr(0, authority.find(':'));
  absl::ConsumeSuffix(&authority, ".");
  return absl::AsciiStrToLower(authority);
}

// A browser never looks one up, so nobody can have made it lead here.
bool IsNumeric(const std::string& host) {
  in6_addr address;
  return inet_pton(AF_INET, host.c_str(), &address) == 1 ||
         inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

absl::Status OutcomeOf(const http::Response& response) {
  if (response.status < 400) return absl::OkStatus();
  const auto error =
      nlohmann::ordered_json::parse(response.body, nullptr, false);
  const std::string why = error.is_object() ? error.value("message", "") : "";
  if (response.status == 401) return absl::UnauthenticatedError(why);
  if (response.status == 403 || response.status == 421) {
    return absl::PermissionDeniedError(why);
  }
  return response.status < 500 ? absl::FailedPreconditionError(why)
                               : absl::UnknownError(why);
}

}  // namespace

void NoteAnswer(const server::Access& access, const http::Request& request,
                absl::string_view detail, const http::Response& response) {
  access.Note(request.caller, request.client,
              absl::StrCat(request.method, " ", request.path), detail,
              OutcomeOf(response));
}

Guard::Guard(GuardRules rules)
    : rules_(std::move(rules)), hosts_(NamesOfThisHost()) {
  for (const std::string& name : rules_.names) hosts_.push_back(HostOf(name));
}

bool Guard::KnowsHost(absl::string_view authority) const {
  const std::string host = HostOf(authority);
  // One without a name is from a program of before HTTP/1.1, not a browser.
  return host.empty() || IsNumeric(host) || host == "localhost" ||
         absl::EndsWith(host, ".localhost") ||
         std::find(hosts_.begin(), hosts_.end(), host) != hosts_.end() ||
         rules_.is_server(host);
}

// Browsers send Sec-Fetch-Site to HTTPS and localhost, and Origin with every
// write. Other programs send neither.
bool Guard::IsFromOtherSite(const http::Request& request) const {
  const absl::string_view site = request.Header("sec-fetch-site");
  if (!site.empty()) return site != "same-origin" && site != "none";
  absl::string_view origin = request.Header("origin");
  if (origin.empty()) return false;
  if (!absl::ConsumePrefix(&origin, "http://")) {
    absl::ConsumePrefix(&origin, "https://");
  }
  const auto is_origin = [origin](absl::string_view authority) {
    return absl::EqualsIgnoreCase(origin, authority);
  };
  // A proxy may have replaced Host.
  return !is_origin(request.Header("host")) &&
         std::none_of(rules_.names.begin(), rules_.names.end(), is_origin);
}

std::optional<http::Response> Guard::Refuse(const http::Request& request,
                                            Access access) const {
  std::optional<http::Response> refusal = Judge(request, access);
  if (refusal) NoteAnswer(*rules_.access, request, "", *refusal);
  return refusal;
}

std::optional<http::Response> Guard::Judge(const http::Request& request,
                                           Access access) const {
  if (access == Access::kProbe) return std::nullopt;
  if (!KnowsHost(request.Header("host"))) {
    return http::Error(
        421, "unknown_host",
        absl::StrCat("this server does not accept the host name ",
                     request.Header("host")),
        "use the server's address or its name in the cluster file, or add this "
        "name to http.name");
  }
  if (IsPublic(access)) return std::nullopt;
  const absl::Status has_role =
      access < Access::kRead || access == Access::kWrite
          ? rules_.access->CheckKnown(request.caller)
          : rules_.access->Check(request.caller, access == Access::kRead
                                                     ? Role::kReader
                                                     : Role::kAdmin);
  if (!has_role.ok()) {
    const bool known = !absl::IsUnauthenticated(has_role);
    return http::Error(
        known ? 403 : 401, "denied", has_role.message(),
        "send a client certificate or a token that has the required role");
  }
  if (access == Access::kRead || access == Access::kKnown) return std::nullopt;
  if (IsFromOtherSite(request) && !KV739_PLANTED(A2_http_cross_site_write)) {
    return http::Error(
        403, "other_site", "cross-site writes and admin calls are not allowed",
        "send the request from a program or from this server's console");
  }
  return std::nullopt;
}

}  // namespace kv739::http_frontend
