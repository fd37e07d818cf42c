// Sets up TLS and access control from a server's settings.
#ifndef KV739_SERVER_AUTH_ACCESS_SETUP_H_
#define KV739_SERVER_AUTH_ACCESS_SETUP_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/net/tls.h"
#include "server/auth/access.h"

namespace kv739::server {

// Reads the TLS files. `mode` is the setting tls.mode; `map` has the tokens. A
// certificate that the server issues itself names `hosts` and this host.
// Errors carry kExitUsage.
absl::StatusOr<std::shared_ptr<Access>> MakeAccess(
    absl::string_view mode, const TlsFiles& files, bool kernel_tls,
    Access::GetMap map, std::vector<std::string> hosts = {});

}  // namespace kv739::server

#endif  // KV739_SERVER_AUTH_ACCESS_SETUP_H_
