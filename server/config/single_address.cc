#include "server/config/single_address.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "server/config/command_line.h"
#include "server/config/yaml_values.h"

namespace kv739::server {

absl::StatusOr<kv::Address> FindSingleAddress(SelfSaid* said, uint16_t port) {
  kv::Address self = {kv::kSingleHost, port != 0 ? port : kv::kSinglePort};
  Said& given = said->name ? said->name : said->addr;
  if (!given) return self;
  if (given.text == kListenAuto) {
    return InvalidAt(given.place,
                     "auto needs a list of servers; with --single, use "
                     "HOST:PORT or omit the flag");
  }
  if (!absl::StrContains(given.text, ':') || absl::EndsWith(given.text, "]")) {
    absl::StrAppend(&given.text, ":", self.port);
  }
  const auto listen = ParseListenAddress(given);
  if (!listen.ok()) return listen.status();
  if (port != 0 && listen->port != port) {
    return InvalidAt("--port", absl::StrCat("is ", port, ", but ", given.place,
                                            " sets port ", listen->port));
  }
  self.port = listen->port;
  if (!listen->host.empty()) {
    self.host = listen->host;
  } else if (!said->addr) {
    said->addr = std::exchange(said->name, {});
  }
  return self;
}

}  // namespace kv739::server
