// token: what programs may have that cannot show a certificate.
#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/command/report/table.h"
#include "client/command/survey.h"
#include "client/command/verbs.h"
#include "kv/net/tls.h"

namespace kv739::command {
namespace {

using Json = nlohmann::ordered_json;

std::vector<std::string> RolesOf(const v1::Token& token) {
  std::vector<Grant> grants;
  for (const v1::Grant& grant : token.grants()) {
    grants.push_back(
        {ParseRole(grant.role()).value_or(Role::kReader), grant.prefix()});
  }
  return RoleTexts(grants);
}

absl::StatusOr<v1::ListTokensResponse> ListTokens(const Context& context,
                                                  const Survey& cluster) {
  return cluster.client->Call<v1::ListTokensResponse>(
      cluster.leader, v1::ListTokensRequest(),
      {context.Timeout(admin::kPerChange)});
}

}  // namespace

int TokenAdd(Context& context, const CertArguments& arguments) {
  if (arguments.role == "admin" && !arguments.prefixes.empty()) {
    return context.Fail(kUsage,
                        "--prefix requires --role reader or --role writer");
  }
  std::array<unsigned char, 32> secret;
  if (RAND_bytes(secret.data(), secret.size()) != 1) {
    return context.Fail(kNo, absl::StrCat("OpenSSL: ", TlsError()));
  }
  const std::string text = absl::WebSafeBase64Escape(absl::string_view(
      reinterpret_cast<const char*>(secret.data()), secret.size()));
  v1::SetTokenRequest request;
  v1::Token* const token = request.mutable_token();
  token->set_name(arguments.names.front());
  token->set_hash(HashToken(text));
  token->set_expires_unix(absl::ToUnixSeconds(
      absl::Now() +
      absl::Hours(24 * (arguments.days > 0 ? arguments.days : kValidDays))));
  std::vector<std::string> prefixes = arguments.prefixes;
  if (prefixes.empty()) prefixes.emplace_back();
  for (const std::string& prefix : prefixes) {
    v1::Grant* const grant = token->add_grants();
    grant->set_role(arguments.role);
    grant->set_prefix(prefix);
  }
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  const auto before = ListTokens(context, cluster);
  if (!before.ok()) {
    return FailRequest(context, "cannot add the token", before.status());
  }
  const bool replaces = std::any_of(
      before->tokens().begin(), before->tokens().end(),
      [&](const v1::Token& old) { return old.name() == token->name(); });
  if (const int code = MakeChange<v1::SetTokenResponse>(
          context, cluster, "cannot add the token", request))
    return code;
  if (context.options.json) {
    context.Print({{"name", token->name()},
                   {"token", text},
                   {"until", DayOf(token->expires_unix())},
                   {"replaced", replaces}});
    return kOk;
  }
  context.io.out << text << std::endl;
  context.io.err << Escape(token->name()) << ": "
                 << absl::StrJoin(RolesOf(*token), ", ") << "; valid until "
                 << DayOf(token->expires_unix())
                 << ". Store the token now: it cannot be shown again."
                 << std::endl;
  if (replaces) {
    context.io.err << "It replaces the previous token of "
                   << Escape(token->name()) << ", which no longer works."
                   << std::endl;
  }
  return kOk;
}

int TokenRemove(Context& context, const CertArguments& arguments) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  v1::RemoveTokenRequest request;
  request.set_name(arguments.names.front());
  return MakeChange<v1::RemoveTokenResponse>(
      context, cluster, "cannot remove the token", request);
}

int TokenList(Context& context) {
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  const auto tokens = ListTokens(context, cluster);
  if (!tokens.ok()) {
    return FailRequest(context, "cannot list the tokens", tokens.status());
  }
  Table table({{"NAME"}, {"ROLES"}, {"UNTIL"}});
  Json all = Json::array();
  for (const v1::Token& token : tokens->tokens()) {
    const bool expired =
        token.expires_unix() != 0 &&
        token.expires_unix() <= absl::ToUnixSeconds(absl::Now());
    table.Add({Escape(token.name()), absl::StrJoin(RolesOf(token), ", "),
               DayOf(token.expires_unix()) + (expired ? " (expired)" : "")},
              expired ? Color::kRed : Color::kNone);
    all.push_back({{"name", token.name()},
                   {"roles", RolesOf(token)},
                   {"until", DayOf(token.expires_unix())}});
  }
  context.Show(table.Format(context.UseColor()), {{"tokens", all}});
  return kOk;
}

}  // namespace kv739::command
