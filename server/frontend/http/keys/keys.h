// /v1/kv/{key}: one key, raw bytes in and out, its version as ETag.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_KEYS_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_KEYS_H_

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// The key in the path, and the options; not the value.
absl::StatusOr<kv::Request> ParseKeyRequest(kv::Action action,
                                            const RouteRequest& request);

// `client` outlives the reply.
void GetKey(const KeyClient& client, const RouteRequest& request,
            http::Reply reply);
void PutKey(const KeyClient& client, const RouteRequest& request,
            http::Reply reply);
void DeleteKey(const KeyClient& client, const RouteRequest& request,
               http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_KEYS_H_
