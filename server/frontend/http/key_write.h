// The write of one key, as all routes make it: it obeys If-Match and
// If-None-Match, and answers 412 when they do not allow it.
#ifndef KV739_SERVER_GATEWAY_KEY_WRITE_H_
#define KV739_SERVER_GATEWAY_KEY_WRITE_H_

#include <cstdint>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "client/lib739kv.h"
#include "server/frontend/http/key_client.h"
#include "server/http/message.h"

namespace kv739::gateway {

struct KeyWrite {
  absl::string_view key;
  std::optional<absl::string_view> value;  // none: the key is deleted
  bool blind = false;  // a put need not find out what was there before
};

// Makes the response to a write that was not rejected. `result` is null if
// there was no key to delete.
using WriteResponse =
    absl::AnyInvocable<http::Response(const kv739_result* result)>;

// Key and value are copied.
void WriteKey(const KeyClient& client, const http::Request& request,
              const KeyWrite& write, WriteResponse respond, http::Reply reply);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_KEY_WRITE_H_
