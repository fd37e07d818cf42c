// What a caller without credentials may do because of where it connects from.
// gRPC and HTTP both decide by this.
#ifndef KV739_SERVER_BASE_HOST_TRUST_H_
#define KV739_SERVER_BASE_HOST_TRUST_H_

#include <unistd.h>

#include <climits>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace kv739::server {

struct HostTrust {
  // False behind a relay, where every caller seems to be on this host.
  bool local = true;
  bool remote_admin = false;

  bool Trusts(bool from_this_host) const { return local && from_this_host; }

  // For admin calls. `from` is the caller's address, for the error.
  absl::Status CheckAdmin(bool from_this_host, absl::string_view from) const {
    if (remote_admin || Trusts(from_this_host)) return absl::OkStatus();
    char host[HOST_NAME_MAX + 1] = {};
    gethostname(host, HOST_NAME_MAX);
    const std::string where =
        local ? absl::StrCat("only from the server's host (", host, ")")
              : "from no host (trust_local is false)";
    return absl::PermissionDeniedError(absl::StrCat(
        "admin calls without credentials are accepted ", where,
        ", and this call is from ", from,
        "; use the role admin, or set server.allow_remote_admin, which allows "
        "them from every host"));
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_HOST_TRUST_H_
