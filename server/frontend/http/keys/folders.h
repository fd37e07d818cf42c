// /v1/folders: the keys with a prefix, grouped by a delimiter.
//
// It reads a range in key order, and skips the rest of a folder that does not
// end within a page.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDERS_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDERS_H_

#include "server/frontend/http/key_client.h"
#include "server/frontend/http/request.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

void ListFolder(const KeyClient& client, const RouteRequest& request,
                http::Reply reply);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDERS_H_
