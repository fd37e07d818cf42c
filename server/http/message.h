// A request and its answer, as handlers see them.
#ifndef KV739_SERVER_HTTP_MESSAGE_H_
#define KV739_SERVER_HTTP_MESSAGE_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "server/auth/access.h"
#include "server/http/memory_budget.h"

namespace kv739::http {

// Names as they are sent. Those of a request are in lower case and unique: the
// lines of one name are joined with commas.
using Headers = std::vector<std::pair<std::string, std::string>>;

struct Request {
  std::string method;  // "GET" for HEAD too: the body is left out elsewhere
  std::string path;    // as it was sent, without the query
  std::string query;   // behind the '?'
  std::string body;
  bool is_head = false;
  bool accepts_gzip = false;
  std::string client;  // its address, numeric and without a port
  server::Caller caller;
  Headers headers;
  // For handlers that collect a large response in several steps. They release
  // their lease before they reply.
  std::shared_ptr<MemoryBudget> response_memory;

  bool IsRead() const { return method == "GET"; }
  // `name` is in lower case. Null when there is no such header.
  const std::string* FindHeader(absl::string_view name) const {
    for (const auto& [known, value] : headers) {
      if (known == name) return &value;
    }
    return nullptr;
  }
  // "" when there is none.
  absl::string_view Header(absl::string_view name) const {
    const std::string* const value = FindHeader(name);
    return value == nullptr ? absl::string_view() : *value;
  }
};

class Producer;

struct Response {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string content_encoding;  // empty: none
  // Sent compressed to clients that take it, where that is shorter.
  bool compressible = false;
  Headers headers;  // further ones
  std::string body;
  // If set, the response comes from there, with `headers` added to its own.
  std::shared_ptr<Producer> producer;
  bool streams = false;  // only from a producer: the body follows in chunks
};

// Answers one request: once, from any thread, soon or late. What comes when the
// client has gone or has been told that it took too long is dropped.
using Reply = absl::AnyInvocable<void(Response)>;

// Called on the thread that carries HTTP, which it must not hold up.
using Handler = std::function<void(Request, Reply)>;

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_MESSAGE_H_
