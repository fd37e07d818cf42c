#include "server/gateway/guard.h"

#include <arpa/inet.h>
#include <unistd.h>

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/base/local_address.h"
#include "server/gateway/note_answer.h"
#include "server/http/error.h"

namespace kv739::gateway {
namespace {

std::string HostName() {
  char name[256] = "";
  return gethostname(name, sizeof name - 1) == 0 ? name : "";
}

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

// Whether the request was made on this host. A proxy here speaks for others.
bool IsFromHere(const http::Request& request) {
  for (const absl::string_view forwarded :
       {"forwarded", "x-forwarded-for", "x-real-ip", "via"}) {
    if (!request.Header(forwarded).empty()) return false;
  }
  return absl::StartsWith(request.client, "127.") || request.client == "::1" ||
         (!request.client.empty() && server::IsLocalAddress(request.client));
}

// Whether a page of another site makes the request. Browsers say so with every
// write; other programs say nothing.
bool IsFromOtherSite(const http::Request& request) {
  const absl::string_view site = request.Header("sec-fetch-site");
  if (!site.empty() && site != "same-origin" && site != "none") return true;
  absl::string_view origin = request.Header("origin");
  if (origin.empty()) return false;
  if (!absl::ConsumePrefix(&origin, "http://")) {
    absl::ConsumePrefix(&origin, "https://");
  }
  return !absl::EqualsIgnoreCase(origin, request.Header("host"));
}

}  // namespace

Guard::Guard(GuardRules rules)
    : rules_(std::move(rules)), host_name_(absl::AsciiStrToLower(HostName())) {}

bool Guard::KnowsHost(absl::string_view authority) const {
  const std::string host = HostOf(authority);
  // One without a name is from a program of before HTTP/1.1, not a browser.
  return host.empty() || IsNumeric(host) || host == "localhost" ||
         absl::EndsWith(host, ".localhost") || host == host_name_ ||
         absl::EqualsIgnoreCase(host, rules_.name) || rules_.is_server(host);
}

std::optional<http::Response> Guard::Refuse(const http::Request& request,
                                            Access access,
                                            absl::string_view scope) const {
  std::optional<http::Response> refusal = Judge(request, access, scope);
  if (refusal) NoteAnswer(*rules_.access, request, "", *refusal);
  return refusal;
}

std::optional<http::Response> Guard::Judge(const http::Request& request,
                                           Access access,
                                           absl::string_view scope) const {
  if (!KnowsHost(request.Header("host"))) {
    return http::Error(
        421, "unknown_host",
        absl::StrCat("this server is not known as ", request.Header("host")),
        "use its name in the cluster file or its address, or set http.name");
  }
  if (access == Access::kAnybody) return std::nullopt;
  const Role role = access == Access::kRead    ? Role::kReader
                    : access == Access::kWrite ? Role::kWriter
                                               : Role::kAdmin;
  const absl::Status has_role =
      access == Access::kKnown
          ? rules_.access->CheckKnown(request.caller)
          : rules_.access->Check(request.caller, role, scope);
  if (!has_role.ok()) {
    const bool known = !absl::IsUnauthenticated(has_role);
    http::Response refusal =
        http::Error(known ? 403 : 401, "denied", has_role.message(),
                    "show a certificate or a token that has the role");
    // Browsers ask for it then: any name, and the token as the password.
    if (!known) {
      refusal.headers.emplace_back("WWW-Authenticate", "Basic realm=\"kv739\"");
    }
    return refusal;
  }
  if (access == Access::kRead || access == Access::kKnown) return std::nullopt;
  if (IsFromOtherSite(request)) {
    return http::Error(403, "other_site",
                       "a page of another site may not write",
                       "write from a program, or from this server's own pages");
  }
  // It does not matter then where he is.
  if (request.caller != nullptr) return std::nullopt;
  if (access == Access::kSteer && !IsFromHere(request)) {
    return http::Error(403, "remote_operator",
                       absl::StrCat("over HTTP the cluster is steered from its "
                                    "servers' own hosts alone (",
                                    request.client, ")"),
                       "use the kv739 command, or a browser on that host");
  }
  if (!rules_.remote_writes && !IsFromHere(request)) {
    return http::Error(
        403, "remote_write",
        absl::StrCat(
            "this server takes no writes over HTTP from other hosts or "
            "through proxies (",
            request.client, ")"),
        "write on its host or with lib739kv, or set http.remote_writes");
  }
  return std::nullopt;
}

}  // namespace kv739::gateway
