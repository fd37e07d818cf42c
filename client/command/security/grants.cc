#include "client/command/security/grants.h"

#include "absl/strings/str_cat.h"

namespace kv739::command {

void AddRoles(CLI::App* verb, CertArguments* a) {
  verb->add_option("--role", a->role, "Role to grant (default: reader)")
      ->check(CLI::IsMember({"reader", "writer", "admin"}));
  verb->add_option("--prefix", a->prefixes,
                   "Limit access to keys with this prefix (repeatable)")
      ->type_name("PREFIX")
      ->expected(1)
      ->check([](const std::string& prefix) {  // "$UNSET" would be all keys
        return std::string(prefix.empty()
                               ? "must not be empty; omit it to allow all keys"
                               : "");
      })
      ->take_all();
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
