// Between the operations of the server and those of the client library. Values,
// no threads; keys and values are moved.
#ifndef KV739_SERVER_FORWARDED_CALL_H_
#define KV739_SERVER_FORWARDED_CALL_H_

#include <memory>
#include <string>

#include "client/operation.h"
#include "server/base/operation.h"

namespace kv739::server {

// `in` loses its key, value and scan. It is of a client: never kDirectory or
// kAudit.
client::Request ToClientRequest(Operation* in,
                                std::shared_ptr<const std::string> asker);
// Without tag, group and epoch; `in` loses what it has.
Reply ToReply(OpKind kind, client::Outcome* in);

}  // namespace kv739::server

#endif  // KV739_SERVER_FORWARDED_CALL_H_
