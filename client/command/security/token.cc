// token: what programs may have that cannot show a certificate.
#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "client/command/security/cluster_pem_file.h"
#include "client/command/security/grants.h"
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

// Adds a grant of `role` for each prefix and namespace.
int AddGrants(Context& context, const ClusterView& cluster,
              const std::string& role, std::vector<std::string> prefixes,
              const std::vector<std::string>& namespaces, v1::Token* token) {
  for (const std::string& name : namespaces) {
    const auto* found = admin::FindNamespaceView(cluster.namespaces, name);
    if (found == nullptr) {
      return context.Fail(kUsage,
                          absl::StrCat("there is no namespace ", Escape(name),
                                       "; see `kv739 namespace list`"));
    }
    // A prefix that is withheld must not turn into a grant for all keys.
    if (found->settings.prefix().empty()) {
      return context.Fail(kNo, "cannot add the token: it needs the role admin");
    }
    prefixes.push_back(found->settings.prefix());
  }
  for (const std::string& prefix : prefixes) {
    v1::Grant* const grant = token->add_grants();
    grant->set_role(role);
    grant->set_prefix(prefix);
  }
  return kOk;
}

// Those for whose very prefix the token has a grant.
std::vector<std::string> NamespacesOfToken(const v1::Token& token,
                                           const ClusterView& cluster) {
  std::vector<std::string> names;
  for (const admin::NamespaceView& one : cluster.namespaces) {
    if (std::any_of(token.grants().begin(), token.grants().end(),
                    [&one](const v1::Grant& grant) {
                      return grant.prefix() == one.settings.prefix();
                    })) {
      names.push_back(one.settings.name());
    }
  }
  return names;
}

int TokenAdd(Context& context, const CertArguments& arguments) {
  if (const absl::Status valid = CheckRoleOptions(arguments); !valid.ok()) {
    return context.FailUsage(valid);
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
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  if (!context.key_namespace().empty() && arguments.namespaces.empty()) {
    return context.Fail(
        kUsage,
        "namespace= in the connection string does not restrict a token; add "
        "`--namespace NAME` after `token add`, or omit namespace=");
  }
  if (const int code =
          AddGrants(context, cluster.view, arguments.role, arguments.prefixes,
                    arguments.namespaces, token)) {
    return code;
  }
  if (token->grants().empty()) token->add_grants()->set_role(arguments.role);
  if (const int code =
          AddGrants(context, cluster.view, "reader", arguments.read_prefixes,
                    arguments.read_namespaces, token)) {
    return code;
  }
  const auto before = ListTokens(context, cluster);
  if (!before.ok()) {
    return FailRequest(context, "cannot add the token", before.status());
  }
  // Before the token is added, because it cannot be shown again.
  if (!arguments.write_ca.empty() && context.tls() != nullptr) {
    const absl::Status written =
        WritePublicCa(context.tls()->texts().ca, arguments.write_ca);
    if (!written.ok()) return context.Fail(kNo, std::string(written.message()));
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
  Table table({{"NAME"},
               {"ROLES"},
               {"NAMESPACES", Table::Align::kLeft, /*optional=*/true},
               {"UNTIL"}});
  Json all = Json::array();
  for (const v1::Token& token : tokens->tokens()) {
    const bool expired =
        token.expires_unix() != 0 &&
        token.expires_unix() <= absl::ToUnixSeconds(absl::Now());
    const std::vector<std::string> namespaces =
        NamespacesOfToken(token, cluster.view);
    table.Add({Escape(token.name()), absl::StrJoin(RolesOf(token), ", "),
               absl::StrJoin(namespaces, ", "),
               DayOf(token.expires_unix()) + (expired ? " (expired)" : "")},
              expired ? Color::kRed : Color::kNone);
    all.push_back({{"name", token.name()},
                   {"roles", RolesOf(token)},
                   {"namespaces", namespaces},
                   {"until", DayOf(token.expires_unix())}});
  }
  context.Show(table.Format(context.UseColor()), {{"tokens", all}});
  return kOk;
}

constexpr char kTokenHelp[] =
    "A token authenticates a client that has no certificate. Tokens work only "
    "with TLS. Pass the token in $KV739_TOKEN, or as `Authorization: Bearer "
    "TOKEN` over HTTP and gRPC. In a browser, enter it as the password with "
    "any user name.";

}  // namespace

void AddToken(Command* app) {
  auto* const a = app->Keep<CertArguments>();
  Command* token = app->AddParent("token", "Manage access tokens");
  token->footer(kTokenHelp);
  const auto add_name = [&](CLI::App* verb) {
    verb->add_option("NAME", a->names, "Token name")->required()->expected(1);
  };
  CLI::App* add =
      token->Add("add", "Create a token, or replace an existing one",
                 {"kv739 token add billing --role writer --write-ca ca.crt",
                  "kv739 token add shop --role writer --namespace orders"},
                 [a](Context& c) { return TokenAdd(c, *a); });
  add_name(add);
  AddRoles(add, a);
  AddWriteCa(add, a);
  add->add_option("--namespace", a->namespaces,
                  "Limit access to the keys of this namespace (repeatable)")
      ->type_name("NAME")
      ->expected(1)
      ->take_all();
  add->add_option("--read-namespace", a->read_namespaces,
                  "Also allow reading the keys of this namespace (repeatable)")
      ->type_name("NAME")
      ->expected(1)
      ->take_all();
  add->add_option("--days", a->days, "Days until expiry (default: 365)")
      ->check(CLI::Range(1, 36500));
  add_name(token->Add("remove", "Revoke a token",
                      {"kv739 token remove billing"},
                      [a](Context& c) { return TokenRemove(c, *a); }));
  token->Add("list", "List tokens, their roles and expiry dates",
             {"kv739 token list"}, TokenList);
}

}  // namespace kv739::command
