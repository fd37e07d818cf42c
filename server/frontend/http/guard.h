// Who may ask for what: by role where callers have shown who they are. Besides
// it keeps out those who do not know that they ask: pages of other sites in the
// browser of somebody who can reach this server.
#ifndef KV739_SERVER_GATEWAY_GUARD_H_
#define KV739_SERVER_GATEWAY_GUARD_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/auth/access.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

struct GuardRules {
  // Further names that this server may be called by, with or without a port.
  std::vector<std::string> names;
  // Whether a server of the cluster has this full or short name; any thread.
  std::function<bool(absl::string_view host)> is_server;
  std::shared_ptr<const server::Access> access =
      std::make_shared<server::Access>();
};

class Guard {
 public:
  enum class Access {
    kProbe,     // with any host name, and on the metrics port
    kAnybody,   // what is no secret
    kOptional,  // anybody; the handler reads the credentials
    kKnown,     // a caller with any role
    kHold,      // the same, but not another site's page: it takes resources
    kRead,      // of all keys
    // A write of keys. The dispatcher checks the role, as it does for reads of
    // keys, whose routes need kKnown.
    kWrite,
    kAdmin,  // also a write, unless the method is GET
  };

  static bool IsPublic(Access access) { return access < Access::kKnown; }

  explicit Guard(GuardRules rules);

  // The refusal, which goes to the access log too, or nothing.
  //   421  Host is a name that is not ours: a page whose name was made to lead
  //        here (DNS rebinding) could read everything otherwise
  //   401  the caller has to say who he is
  //   403  a write that another site's page makes; a role that the caller lacks
  std::optional<http::Response> Refuse(const http::Request& request,
                                       Access access) const;

 private:
  std::optional<http::Response> Judge(const http::Request& request,
                                      Access access) const;
  bool KnowsHost(absl::string_view host) const;
  bool IsFromOtherSite(const http::Request& request) const;

  const GuardRules rules_;
  std::vector<std::string> hosts_;  // this machine's names, and rules_.names
};

// Writes a request and its outcome to the audit log. `detail` must not be a
// value of a key. Of an http::Error(), the message is logged.
void NoteAnswer(const server::Access& access, const http::Request& request,
                absl::string_view detail, const http::Response& response);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_GUARD_H_
