// What `kv739 cert` and `kv739 token` share.
#ifndef KV739_CLIENT_COMMAND_SECURITY_GRANTS_H_
#define KV739_CLIENT_COMMAND_SECURITY_GRANTS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/command/base/command.h"
#include "kv/net/principal.h"

namespace kv739::command {

// Of certificates and tokens, unless somebody says otherwise.
inline constexpr int kValidDays = 365;

struct CertArguments {
  std::string folder;  // empty: not given
  int days = 0;        // 0: the usual
  bool rotate = false;
  bool retire_old = false;
  std::string write_ca;  // a path; empty: not given
  std::vector<std::string> names;
  std::string role = "reader";
  std::vector<std::string> prefixes;
  std::vector<std::string> namespaces;  // of a token: more prefixes, by name
  // What a writer of those may read besides.
  std::vector<std::string> read_prefixes;
  std::vector<std::string> read_namespaces;
};

// --role, --prefix and --read-prefix.
void AddRoles(CLI::App* verb, CertArguments* a);
// INVALID_ARGUMENT if the options for roles do not fit together.
absl::Status CheckRoleOptions(const CertArguments& a);
// --write-ca.
void AddWriteCa(CLI::App* verb, CertArguments* a);
// "reader", "writer of orders/*"
std::vector<std::string> RoleTexts(const std::vector<Grant>& grants);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SECURITY_GRANTS_H_
