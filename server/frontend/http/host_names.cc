#include "server/frontend/http/host_names.h"

#include <resolv.h>
#include <unistd.h>

#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/net/socket.h"

namespace kv739::http_frontend {

std::vector<std::string> NamesOfThisHost() {
  char name[256] = "";
  if (gethostname(name, sizeof name - 1) != 0) return {};
  std::vector<std::string> domains;
  struct __res_state resolver = {};
  if (res_ninit(&resolver) == 0) {
    for (char** domain = resolver.dnsrch; *domain != nullptr; ++domain) {
      domains.emplace_back(*domain);
    }
    res_nclose(&resolver);
  }
  return HostNamesFrom(name, NamesInHostsFile(name), domains);
}

std::vector<std::string> HostNamesFrom(
    absl::string_view host_name, const std::vector<std::string>& aliases,
    const std::vector<std::string>& domains) {
  const std::string name = absl::AsciiStrToLower(host_name);
  const std::string short_name(ShortHostName(name));
  std::set<std::string> names = {name, short_name};
  names.insert(aliases.begin(), aliases.end());
  for (const std::string& domain : domains) {
    names.insert(absl::StrCat(short_name, ".", absl::AsciiStrToLower(domain)));
  }
  return {names.begin(), names.end()};
}

}  // namespace kv739::http_frontend
