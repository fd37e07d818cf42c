// The write of one key, as all routes make it: it obeys If-Match and
// If-None-Match, and answers 412 when they do not allow it.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_KEY_WRITE_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_KEY_WRITE_H_

#include "absl/functional/any_invocable.h"
#include "server/frontend/http/key_client.h"
#include "server/http/message.h"

namespace kv739::http_frontend {

// Makes the response to a write that was not rejected.
using WriteResponse = absl::AnyInvocable<http::Response(kv::Result& result)>;

// `write` is not blind if there are conditions. With `needs_old`, a put is
// rejected if the key holds a collection that cannot be returned.
void WriteKey(const KeyClient& client, const http::Request& request,
              kv::Request write, WriteResponse respond, http::Reply reply,
              bool needs_old = false);

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_KEY_WRITE_H_
