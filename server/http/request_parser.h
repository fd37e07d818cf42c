// Parses one request with Beast, and adds the limits that Beast 1.74 lacks: it
// forgets the part of a head that it has consumed, buffers a chunk line or a
// trailer of any length, and throws when a trailer field reaches 64 KiB.
//
// Not thread-safe.
#ifndef KV739_SERVER_HTTP_REQUEST_PARSER_H_
#define KV739_SERVER_HTTP_REQUEST_PARSER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

// After <utility>, which it forgets.
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include "absl/strings/string_view.h"
#include "server/http/limits.h"
#include "server/http/message.h"

namespace kv739::http {

class RequestParser {
 public:
  struct Step {
    size_t consumed = 0;
    bool needs_more = false;        // no progress without more input
    std::optional<Response> error;  // the connection cannot be used any more
  };

  // `limits` must outlive the parser.
  explicit RequestParser(const Limits* limits);

  // `input` is all that was received and not yet consumed. Stops at the end of
  // the head and at the end of the request.
  Step Parse(absl::string_view input);

  bool started() const { return parser_.got_some(); }
  bool has_head() const { return parser_.is_header_done(); }
  bool done() const { return parser_.is_done(); }

  // Once has_head(), all of these.
  // Fills in method, path, query and headers; HEAD becomes GET. Call it once,
  // before the body is parsed.
  void ReadHead(Request* request);
  // Also once, before the body is parsed. The error if it is already known that
  // the body is longer.
  std::optional<Response> LimitBody(uint64_t bytes);
  bool is_head_request() const;
  bool http_1_0() const { return parser_.get().version() < 11; }
  bool keep_alive() const { return parser_.keep_alive(); }
  // The memory to reserve before more of the body is parsed; 0 while the body
  // may be too small to be counted.
  size_t BytesToReserve() const;
  // Once done().
  std::string TakeBody() { return std::move(parser_.get().body()); }

 private:
  size_t CountFields() const;
  std::optional<Response> CheckHead() const;
  std::optional<Response> CheckTrailer() const;
  Response HeadTooLong() const;
  Response BodyTooLong() const;

  const Limits* const limits_;
  boost::beast::http::request_parser<boost::beast::http::string_body> parser_;
  uint64_t body_bytes_;
  uint64_t consumed_ = 0;
};

// 400 for bytes that are not a request.
Response Malformed(absl::string_view why);

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_REQUEST_PARSER_H_
