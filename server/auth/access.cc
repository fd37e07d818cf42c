#include "server/auth/access.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/log_privacy.h"
#include "kv/request/request_keys.h"
#include "server/auth/token_expiry.h"

namespace kv739::server {
namespace {

absl::Status Lacks(const Principal& principal, Role role,
                   absl::string_view what) {
  return absl::PermissionDeniedError(absl::StrCat(
      "\"", principal.name, "\" does not have the role ", RoleName(role), what,
      role == Role::kNode
          ? ""
          : absl::StrCat("; use a certificate or token made with --role ",
                         RoleName(role))));
}

bool HasRoleForSomeKeys(const Principal& principal, Role role) {
  return std::ranges::any_of(principal.grants,
                             [role](const Grant& g) { return g.role >= role; });
}

absl::Status CheckRole(const Principal& principal, Role role,
                       absl::string_view prefix) {
  if (principal.May(role, prefix)) return absl::OkStatus();
  if (!HasRoleForSomeKeys(principal, role)) {
    return Lacks(principal, role, prefix.empty() ? "" : " for this key");
  }
  return absl::PermissionDeniedError(absl::StrCat(
      "\"", principal.name, "\" does not have the role ", RoleName(role),
      prefix.empty() ? " for all keys, only for a prefix; limit the request to "
                       "that prefix, or use credentials made without --prefix"
                     : " for this key, only for another prefix; use "
                       "credentials whose --prefix includes the key"));
}

}  // namespace

absl::Status CheckRoles(const Principal& principal, const kv::Request& request,
                        bool by_front_end) {
  if (IsAdminRequest(request)) return CheckRole(principal, Role::kAdmin, "");
  if (!by_front_end && request.extension != nullptr &&
      (request.only_removes() || kv::HasReceipts(request) ||
       request.reserve() != kv::Extension::Reserve::kNo)) {
    return CheckRole(principal, Role::kNode, "");
  }
  std::optional<absl::Status> may;
  kv::ForEachKey(
      request, [&](absl::string_view key, Role role, const kv::Step* step) {
        // The front end has checked the role for each channel.
        if (by_front_end && step != nullptr && kv::IsTransientKey(step->key)) {
          return;
        }
        if (!may || may->ok()) may = CheckRole(principal, role, key);
      });
  if (may) return *may;
  // Without keys, the role for any prefix is enough.
  const Role role = request.row().role;
  return HasRoleForSomeKeys(principal, role) ? absl::OkStatus()
                                             : Lacks(principal, role, "");
}

bool Access::IsWithdrawn(const Caller& caller) const {
  if (caller == nullptr || tls_ == nullptr) return false;
  return caller->token.empty() ? !tls_->CheckNotRevoked(*caller).ok()
                               : map_()->FindToken(caller->token) == nullptr;
}

absl::StatusOr<Caller> Access::OfToken(absl::string_view text) const {
  if (tls_ == nullptr) {
    return absl::UnauthenticatedError(
        "this server is open and checks no tokens; send none, or close the "
        "cluster with `kv739 cert cluster`");
  }
  const std::string hash = HashToken(absl::StripAsciiWhitespace(text));
  const std::shared_ptr<const kv::ClusterMap> map = map_();
  const kv::AccessToken* const token = map->FindToken(hash);
  if (token == nullptr) {
    return absl::UnauthenticatedError(
        "unknown token: it is mistyped, or was removed or replaced");
  }
  Principal principal;
  principal.name = token->name;
  principal.grants = token->grants;
  principal.expires_unix = token->expires_unix;
  principal.token = hash;
  return std::make_shared<const Principal>(std::move(principal));
}

absl::StatusOr<Caller> Access::OfHeader(absl::string_view authorization) const {
  constexpr absl::string_view kBearer = "Bearer ";
  constexpr absl::string_view kBasic = "Basic ";
  if (absl::StartsWithIgnoreCase(authorization, kBearer)) {
    return OfToken(authorization.substr(kBearer.size()));
  }
  absl::StatusOr<Caller> caller = absl::UnauthenticatedError(
      "the Authorization header must be \"Bearer TOKEN\", or Basic with the "
      "token as the password");
  std::string pair;
  if (absl::StartsWithIgnoreCase(authorization, kBasic) &&
      absl::Base64Unescape(authorization.substr(kBasic.size()), &pair)) {
    caller = OfToken(pair.substr(std::min(pair.find(':') + 1, pair.size())));
  }
  // Without access control, these may be the credentials for a proxy.
  return !caller.ok() && IsFree(nullptr) ? Caller() : caller;
}

absl::Status Access::CheckKnown(const Caller& caller) const {
  if (IsFree(caller)) return absl::OkStatus();
  if (caller == nullptr) {
    return absl::UnauthenticatedError(
        "authentication required: send a client certificate or a token");
  }
  if (!caller->token.empty()) return CheckTokenValid(*caller, *map_());
  absl::Status valid = tls_->StillGood(*caller);
  if (!valid.ok() || !caller->grants.empty()) return valid;
  return absl::PermissionDeniedError(
      absl::StrCat("the certificate of \"", caller->name,
                   "\" has no role, or a malformed one: it needs a URI name "
                   "such as kv739:reader"));
}

void Access::Note(const Caller& caller, absl::string_view from,
                  absl::string_view what, absl::string_view detail,
                  const absl::Status& outcome) const {
  AuditLog* const log = log_.load();
  if (log == nullptr) return;
  if (!outcome.ok() && kv::keys_hidden_from_logs) {
    // "PUT /v1/kv/KEY" ends before its third slash.
    const size_t second = what.find('/', what.find('/') + 1);
    what = what.substr(0, what.find('/', std::min(second, what.size()) + 1));
  }
  log->Add({caller == nullptr ? "" : absl::string_view(caller->name), from,
            what, detail, outcome});
}

absl::Status Access::Check(const Caller& caller, Role role,
                           absl::string_view prefix) const {
  absl::Status known = CheckKnown(caller);
  if (!known.ok() || IsFree(caller)) return known;
  return CheckRole(*caller, role, prefix);
}

std::shared_ptr<const std::string> Access::PassOn(
    const Requester& requester) const {
  if (tls_ == nullptr) return nullptr;
  return std::make_shared<const std::string>(EncodeRequester(requester));
}

absl::StatusOr<Requester> Access::PassedOn(const Requester& sender,
                                           absl::string_view bytes) const {
  if (IsFree(sender.caller)) return sender;
  absl::Status may = Check(sender.caller, Role::kNode);
  if (!may.ok()) return may;
  std::optional<Requester> requester = DecodeRequester(bytes);
  if (!requester) {
    return absl::UnauthenticatedError(
        "malformed identity of the original caller in a forwarded request");
  }
  absl::StrAppend(&requester->from, " via ", sender.from);
  return *std::move(requester);
}

}  // namespace kv739::server
