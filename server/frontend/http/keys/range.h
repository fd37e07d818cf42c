// /v1/range: reading, counting and deleting keys in key order.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_H_

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

void GetRange(const KeyClient& client, const RouteRequest& request,
              http::Reply reply);
// Both respond through a producer, which learns when the client has gone.
void CountRange(const KeyClient& client, const RouteRequest& request,
                http::Reply reply);
void DeleteRange(const KeyClient& client, const RouteRequest& request,
                 http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_RANGE_H_
