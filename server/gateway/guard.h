// Who may ask for what: by role where callers have shown who they are. Besides
// it keeps out those who do not know that they ask: pages of other sites in the
// browser of somebody who can reach this server.
#ifndef KV739_SERVER_GATEWAY_GUARD_H_
#define KV739_SERVER_GATEWAY_GUARD_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "server/base/access.h"
#include "server/http/message.h"

namespace kv739::gateway {

struct GuardRules {
  // Take writes of other hosts.
  bool remote_writes = false;
  // A further name that this server may be called by; may be empty.
  std::string name;
  // Whether a server of the cluster has this name; any thread.
  std::function<bool(absl::string_view host)> is_server;
  std::shared_ptr<const server::Access> access =
      std::make_shared<server::Access>();
};

class Guard {
 public:
  enum class Access {
    kAnybody,  // what is no secret
    kKnown,    // whoever has any role
    kRead,
    kWrite,
    kSteer,  // what operators do: only from this host
  };

  explicit Guard(GuardRules rules);

  // The refusal, which goes to the access log too, or nothing.
  //   421  Host is a name that is not ours: a page whose name was made to lead
  //        here (DNS rebinding) could read everything otherwise
  //   401  the caller has to say who he is
  //   403  a write that another site's page makes, or another host; a role that
  //        the caller lacks, for keys that begin with `scope`
  std::optional<http::Response> Refuse(const http::Request& request,
                                       Access access,
                                       absl::string_view scope = "") const;

 private:
  std::optional<http::Response> Judge(const http::Request& request,
                                      Access access,
                                      absl::string_view scope) const;
  bool KnowsHost(absl::string_view host) const;

  const GuardRules rules_;
  const std::string host_name_;  // of this machine
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_GUARD_H_
