// GET /v1/watch: a long poll, or server-sent events if the client accepts them.
#ifndef KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_H_
#define KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_H_

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

void WatchKeys(const KeyClient& client, const RouteRequest& request,
               http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_WATCH_WATCH_H_
