#include "client/command/security/grants.h"

#include "absl/strings/str_cat.h"

namespace kv739::command {
namespace {

void AddPrefixOption(CLI::App* verb, const std::string& name,
                     std::vector<std::string>* prefixes,
                     const std::string& help, const std::string& if_empty) {
  verb->add_option(name, *prefixes, help)
      ->type_name("PREFIX")
      ->expected(1)
      ->check([if_empty](const std::string& prefix) {
        return prefix.empty() ? if_empty : "";  // "$UNSET" would be all keys
      })
      ->take_all();
}

}  // namespace

void AddRoles(CLI::App* verb, CertArguments* a) {
  verb->add_option("--role", a->role, "Role to grant (default: reader)")
      ->check(CLI::IsMember({"reader", "writer", "admin"}));
  AddPrefixOption(verb, "--prefix", &a->prefixes,
                  "Limit access to keys with this prefix (repeatable)",
                  "must not be empty; omit it to allow all keys");
  AddPrefixOption(verb, "--read-prefix", &a->read_prefixes,
                  "Also allow reading keys with this prefix (repeatable)",
                  "must not be empty");
}

absl::Status CheckRoleOptions(const CertArguments& a) {
  const bool is_limited = !a.prefixes.empty() || !a.namespaces.empty();
  if (a.role == "admin" && is_limited) {
    return absl::InvalidArgumentError(
        absl::StrCat(a.prefixes.empty() ? "--namespace" : "--prefix",
                     " requires --role reader or --role writer"));
  }
  if (!is_limited && (!a.read_prefixes.empty() || !a.read_namespaces.empty())) {
    return absl::InvalidArgumentError(absl::StrCat(
        a.read_prefixes.empty() ? "--read-namespace" : "--read-prefix",
        " adds to a limited role, but this role is for all keys; limit it with "
        "--prefix"));
  }
  return absl::OkStatus();
}

void AddWriteCa(CLI::App* verb, CertArguments* a) {
  verb->add_option("--write-ca", a->write_ca,
                   "Write the public CA file, for Redis and HTTP clients")
      ->type_name("FILE");
}

std::vector<std::string> RoleTexts(const std::vector<Grant>& grants) {
  std::vector<std::string> roles;
  for (const Grant& grant : grants) {
    roles.emplace_back(RoleName(grant.role));
    if (!grant.prefix.empty()) {
      absl::StrAppend(&roles.back(), " of ", Escape(grant.prefix), "*");
    }
  }
  return roles;
}

}  // namespace kv739::command
