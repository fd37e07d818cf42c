// /v1/whoami: the name and roles that the caller's credentials give it.
#ifndef KV739_SERVER_FRONTEND_HTTP_ADMIN_WHOAMI_H_
#define KV739_SERVER_FRONTEND_HTTP_ADMIN_WHOAMI_H_

#include "server/auth/access.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// For a public route, whose Authorization header nobody has checked. Rejected
// credentials get 200 with the reason, and go to the audit log.
http::Response WhoAmI(const server::Access& access,
                      const http::Request& request);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_ADMIN_WHOAMI_H_
