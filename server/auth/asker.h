// Who has asked for a call, as one server tells it to the server that it
// forwards the call to. The bytes: docs/internals/client_protocol.md.
#ifndef KV739_SERVER_BASE_ASKER_H_
#define KV739_SERVER_BASE_ASKER_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/net/principal.h"

namespace kv739::server {

using Caller = std::shared_ptr<const Principal>;  // null: has not said

struct Asker {
  Caller caller;
  std::string from;  // his address
};

// Never empty.
std::string EncodeAsker(const Asker& asker);
std::optional<Asker> DecodeAsker(absl::string_view bytes);

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_ASKER_H_
