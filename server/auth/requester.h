// Who has asked for a call, as one server tells it to the server that it
// forwards the call to. The bytes: docs/internals/client_protocol.md.
#ifndef KV739_SERVER_AUTH_REQUESTER_H_
#define KV739_SERVER_AUTH_REQUESTER_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/net/principal.h"

namespace kv739::server {

using Caller = std::shared_ptr<const Principal>;  // null: has not said

struct Requester {
  Caller caller;
  std::string from;  // his address
};

// Never empty.
std::string EncodeRequester(const Requester& requester);
std::optional<Requester> DecodeRequester(absl::string_view bytes);

}  // namespace kv739::server

#endif  // KV739_SERVER_AUTH_REQUESTER_H_
