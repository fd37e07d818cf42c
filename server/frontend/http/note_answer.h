// Requests in the access log.
#ifndef KV739_SERVER_GATEWAY_NOTE_ANSWER_H_
#define KV739_SERVER_GATEWAY_NOTE_ANSWER_H_

#include "absl/strings/string_view.h"
#include "server/auth/access.h"
#include "server/http/message.h"

namespace kv739::gateway {

// `detail` must be no value of a key. Of an http::Error() the sentence is
// noted.
void NoteAnswer(const server::Access& access, const http::Request& request,
                absl::string_view detail, const http::Response& response);

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_NOTE_ANSWER_H_
