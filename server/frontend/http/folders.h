// /v1/folders: the keys with a prefix, grouped by a delimiter.
//
// Keys are stored in hash order, so this scans the whole prefix, up to a bound
// on keys and time. The dispatcher checks the caller's role as for any scan.
#ifndef KV739_SERVER_GATEWAY_FOLDERS_H_
#define KV739_SERVER_GATEWAY_FOLDERS_H_

#include "server/frontend/http/key_client.h"
#include "server/http/message.h"

namespace kv739::gateway {

void ListFolder(const KeyClient& client, const http::Request& request,
                http::Reply reply);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_FOLDERS_H_
