// The names under which people reach this machine.
#ifndef KV739_SERVER_GATEWAY_HOST_NAMES_H_
#define KV739_SERVER_GATEWAY_HOST_NAMES_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::http_frontend {

// "db1" for "db1.example.com".
inline absl::string_view ShortHostName(absl::string_view name) {
  return name.substr(0, name.find('.'));
}

// In lower case: the host name, its short form, its other names in /etc/hosts,
// and the short form in each search domain. Sends no DNS query, so a name
// server that is down does not delay the start.
std::vector<std::string> NamesOfThisHost();
// The same, from those other names and the search domains.
std::vector<std::string> HostNamesFrom(absl::string_view host_name,
                                       const std::vector<std::string>& aliases,
                                       const std::vector<std::string>& domains);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_HOST_NAMES_H_
