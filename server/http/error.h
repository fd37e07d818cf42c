// Answers that say what went wrong: JSON with a word for programs, a sentence
// for people, and what to do about it.
#ifndef KV739_SERVER_HTTP_ERROR_H_
#define KV739_SERVER_HTTP_ERROR_H_

#include "absl/strings/string_view.h"
#include "server/http/message.h"

namespace kv739::http {

// {"code": ..., "message": ..., "next": ...}. Bytes that are no text are
// replaced. One of 429 or 503 tells the client to come again in a second.
// A 401 names the ways to authenticate.
Response Error(int status, absl::string_view code, absl::string_view message,
               absl::string_view next);

// Keeps a browser from opening its password dialog for a 401. A page that has
// its own sign-in form asks for this with the header X-Requested-With.
void RemovePasswordPrompt(Response* response);

// The Last-Event-ID of a request that resumes server-sent events, or empty.
absl::string_view ResumedEventId(const Request& request);
// An EventSource never reconnects after a status other than 200. So if there is
// such an id, this turns a retryable error into a stream of one warning.
void AskToReconnect(absl::string_view last_event_id, Response* response);

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_ERROR_H_
