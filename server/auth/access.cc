#include "server/auth/access.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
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

absl::Status CheckRole(const Principal& principal, Role role,
                       absl::string_view prefix) {
  if (principal.May(role, prefix)) return absl::OkStatus();
  if (!prefix.empty()) return Lacks(principal, role, " for this key");
  const bool has_prefix =
      std::any_of(principal.grants.begin(), principal.grants.end(),
                  [role](const Grant& g) { return g.role >= role; });
  if (!has_prefix) return Lacks(principal, role, "");
  return absl::PermissionDeniedError(absl::StrCat(
      "\"", principal.name, "\" does not have the role ", RoleName(role),
      " for all keys, only for a prefix; limit the request to that prefix, or "
      "use credentials made without --prefix"));
}

}  // namespace

// Both branches count, whichever will run.
static absl::Status CheckTransactionRoles(const Principal& principal,
                                          const kv::Request& request) {
  const std::optional<kv::Transaction> transaction =
      kv::DecodeTransaction(request.value);
  // kv::Validate() rejects it.
  if (!transaction)
    return CheckRole(principal, request.row().role, request.key);
  absl::Status may;
  for (const kv::Comparison& comparison : transaction->comparisons) {
    may.Update(CheckRole(principal, Role::kReader, comparison.key));
  }
  for (const std::vector<kv::Step>& steps : transaction->branches) {
    for (const kv::Step& step : steps) {
      may.Update(CheckRole(principal, step.row().role, step.key));
    }
  }
  return may;
}

absl::Status CheckRoles(const Principal& principal,
                        const kv::Request& request) {
  const Role role = request.row().role;
  if (IsAdminRequest(request)) return CheckRole(principal, Role::kAdmin, "");
  switch (request.row().kind) {
    case kv::ActionRow::Kind::kRead:
    case kv::ActionRow::Kind::kWrite:
    case kv::ActionRow::Kind::kWatch:
    case kv::ActionRow::Kind::kBackup:
    case kv::ActionRow::Kind::kQueue:
    case kv::ActionRow::Kind::kInternal:
      return CheckRole(principal, role, request.key);
    case kv::ActionRow::Kind::kScan:
      return CheckRole(principal, role, request.scan->prefix);
    case kv::ActionRow::Kind::kRange:
      return CheckRole(principal, role, request.scan->range_prefix());
    case kv::ActionRow::Kind::kTransaction:
      return CheckTransactionRoles(principal, request);
    case kv::ActionRow::Kind::kSession:  // the role for any prefix is enough
      break;
  }
  if (std::none_of(principal.grants.begin(), principal.grants.end(),
                   [role](const Grant& g) { return g.role >= role; })) {
    return Lacks(principal, role, "");
  }
  return absl::OkStatus();
}

absl::StatusOr<Caller> Access::OfToken(absl::string_view text) const {
  if (tls_ == nullptr) return Caller();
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
  AccessLog* const log = log_.load();
  if (log == nullptr) return;
  log->Add({caller == nullptr ? "" : absl::string_view(caller->name), from,
            what, detail, outcome});
}

absl::Status Access::Check(const Caller& caller, Role role,
                           absl::string_view prefix) const {
  absl::Status known = CheckKnown(caller);
  if (!known.ok() || IsFree(caller)) return known;
  return CheckRole(*caller, role, prefix);
}

std::shared_ptr<const std::string> Access::PassOn(const Asker& asker) const {
  if (tls_ == nullptr) return nullptr;
  return std::make_shared<const std::string>(EncodeAsker(asker));
}

absl::StatusOr<Asker> Access::PassedOn(const Asker& sender,
                                       absl::string_view bytes) const {
  if (IsFree(sender.caller)) return sender;
  absl::Status may = Check(sender.caller, Role::kNode);
  if (!may.ok()) return may;
  std::optional<Asker> asker = DecodeAsker(bytes);
  if (!asker) {
    return absl::UnauthenticatedError(
        "malformed identity of the original caller in a forwarded request");
  }
  absl::StrAppend(&asker->from, " via ", sender.from);
  return *std::move(asker);
}

}  // namespace kv739::server
