// Where a server's console is, before that server runs.
#ifndef KV739_SERVER_NODE_CONSOLE_URL_H_
#define KV739_SERVER_NODE_CONSOLE_URL_H_

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "server/config/settings.h"

namespace kv739::server {

inline std::string ConsoleUrlOf(const kv::ServerLine& server,
                                const Settings& settings) {
  const std::string& bound = settings.http_host;
  const bool by_name =
      bound == "auto" || bound == "*" || bound == "0.0.0.0" || bound == "::";
  const kv::Address address = {by_name ? server.address.host : bound,
                               settings.http_port != 0
                                   ? static_cast<uint16_t>(settings.http_port)
                                   : server.http_port};
  return absl::StrCat(settings.tls_mode == "require" ? "https" : "http", "://",
                      address.ToString(), "/");
}

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_CONSOLE_URL_H_
