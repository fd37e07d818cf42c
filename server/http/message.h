// A request and its answer, as handlers see them.
#ifndef KV739_SERVER_HTTP_MESSAGE_H_
#define KV739_SERVER_HTTP_MESSAGE_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "server/base/access.h"

namespace kv739::http {

// Names as they are sent; of a request in lower case.
using Headers = std::vector<std::pair<std::string, std::string>>;

struct Request {
  std::string method;  // "GET" for HEAD too: the body is left out elsewhere
  std::string path;    // as it was sent, without the query
  std::string query;   // behind the '?'
  std::string body;
  bool accepts_gzip = false;
  std::string client;  // its address, numeric and without a port
  std::string local;   // the address of this machine that it connected to
  server::Caller caller;
  Headers headers;

  // The first one of that name, which is in lower case; "" when there is none.
  absl::string_view Header(absl::string_view name) const {
    for (const auto& [known, value] : headers) {
      if (known == name) return value;
    }
    return "";
  }
};

struct Response {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string content_encoding;  // empty: none
  // Sent compressed to clients that take it, where that is shorter.
  bool compressible = false;
  Headers headers;  // further ones
  std::string body;
};

// Answers one request: once, from any thread, soon or late. What comes when the
// client has gone or has been told that it took too long is dropped.
using Reply = absl::AnyInvocable<void(Response)>;

// Called on the thread that carries HTTP, which it must not hold up.
using Handler = std::function<void(Request, Reply)>;

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_MESSAGE_H_
