// GET /v1/elements/{key}: a page of a collection.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_ELEMENTS_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_ELEMENTS_H_

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {

void GetElements(const KeyClient& client, const RouteRequest& request,
                 http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_ELEMENTS_H_
