#include "kv/net/principal.h"

#include <algorithm>
#include <array>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "kv/base/text_encoding.h"

namespace kv739 {
namespace {

constexpr std::array<const char*, 4> kRoles = {"reader", "writer", "admin",
                                               "node"};
constexpr absl::string_view kScheme = "kv739:";
constexpr absl::string_view kPrefix = "?prefix=";

}  // namespace

const char* RoleName(Role role) { return kRoles[static_cast<size_t>(role)]; }

absl::StatusOr<Role> ParseRole(absl::string_view name) {
  for (size_t i = 0; i < kRoles.size(); ++i) {
    if (name == kRoles[i]) return static_cast<Role>(i);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("unknown role: ", name, " (expected one of ",
                   absl::StrJoin(kRoles, ", "), ")"));
}

std::string GrantUri(const Grant& grant) {
  std::string uri = absl::StrCat(kScheme, RoleName(grant.role));
  if (!grant.prefix.empty()) {
    absl::StrAppend(&uri, kPrefix,
                    PercentEncode(grant.prefix, HexCase::kLower));
  }
  return uri;
}

absl::StatusOr<Grant> ParseGrantUri(absl::string_view uri) {
  if (!absl::ConsumePrefix(&uri, kScheme)) {
    return absl::NotFoundError("not a kv739 role");
  }
  const size_t end = std::min(uri.find('?'), uri.size());
  absl::StatusOr<Role> role = ParseRole(uri.substr(0, end));
  if (!role.ok()) return role.status();
  Grant grant{*role, ""};
  absl::string_view rest = uri.substr(end);
  if (rest.empty()) return grant;
  if (!absl::ConsumePrefix(&rest, kPrefix) ||
      !AppendPercentDecoded(rest, &grant.prefix) || *role > Role::kWriter) {
    return absl::InvalidArgumentError(
        absl::StrCat("\"", kScheme, uri,
                     "\" is not a valid role: only reader and writer take a "
                     "parameter, ?prefix=..."));
  }
  return grant;
}

bool Principal::May(Role role, absl::string_view prefix) const {
  return std::any_of(grants.begin(), grants.end(), [&](const Grant& grant) {
    return grant.role >= role && absl::StartsWith(prefix, grant.prefix);
  });
}

}  // namespace kv739
