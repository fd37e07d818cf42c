#include "server/http/request_parser.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/http/error.h"
#include "server/http/header_rules.h"
#include "server/http/memory_budget.h"

namespace kv739::http {
namespace {

namespace wire = boost::beast::http;

// No chunked body ends in fewer bytes, and Beast asserts that it has them.
constexpr size_t kLastChunkBytes = sizeof "0\r\n\r\n" - 1;
// Chunks of one byte take six on the wire. More than that is padding.
constexpr uint64_t kWireBytesPerBodyByte = 6;

absl::string_view View(boost::beast::string_view text) {
  return {text.data(), text.size()};
}

// Path and query of a target, which may be a whole URL.
std::pair<absl::string_view, absl::string_view> SplitTarget(
    absl::string_view target) {
  if (absl::StartsWithIgnoreCase(target, "http://")) {
    const size_t path = target.find('/', 7);
    target = path == absl::string_view::npos ? "/" : target.substr(path);
  }
  const size_t mark = target.find('?');
  if (mark == absl::string_view::npos) return {target, {}};
  return {target.substr(0, mark), target.substr(mark + 1)};
}

}  // namespace

Response Malformed(absl::string_view why) {
  return Error(400, "no_request", absl::StrCat("malformed HTTP request: ", why),
               "send a valid HTTP/1.1 request");
}

RequestParser::RequestParser(const Limits* limits)
    : limits_(limits), body_bytes_(limits->body_bytes) {
  parser_.header_limit(limits->head_bytes);
  parser_.body_limit(UINT64_MAX);  // until LimitBody()
}

RequestParser::Step RequestParser::Parse(absl::string_view input) {
  // RFC 9112, section 2.2. These lines count towards the limit of the head.
  if (!started() && absl::StartsWith(input, "\r") &&
      consumed_ + 2 < limits_->head_bytes) {
    if (input.size() == 1) return {.needs_more = true};
    if (input[1] == '\n') {
      consumed_ += 2;
      return {.consumed = 2};
    }
  }
  const bool in_body = has_head();
  const bool in_chunks = in_body && parser_.chunked();
  if (in_chunks && input.size() < kLastChunkBytes) return {.needs_more = true};
  // Beast never sees more than this at once, so whatever it needs in one piece
  // cannot be longer.
  const size_t window = limits_->head_bytes - (in_body ? 0 : consumed_);
  boost::system::error_code error;
  Step step;
  step.consumed = parser_.put(
      boost::asio::const_buffer(input.data(), std::min(input.size(), window)),
      error);
  consumed_ += step.consumed;
  step.needs_more = error == wire::error::need_more;
  if (error == wire::error::header_limit ||
      (step.needs_more && input.size() >= window) ||
      ((!in_body || in_chunks) && CountFields() > limits_->head_fields)) {
    step.error = HeadTooLong();
  } else if (error == wire::error::body_limit ||
             consumed_ > kWireBytesPerBodyByte * body_bytes_ +
                             2 * uint64_t{limits_->head_bytes}) {
    step.error = BodyTooLong();
  } else if (error && !step.needs_more) {
    step.error = Malformed(error.message());
  } else if (!in_body && has_head()) {
    step.error = CheckHead();
  } else if (in_chunks && done()) {
    step.error = CheckTrailer();
  }
  return step;
}

void RequestParser::ReadHead(Request* request) {
  auto& head = parser_.get();
  const auto [path, query] = SplitTarget(View(head.target()));
  request->method =
      is_head_request() ? "GET" : std::string(View(head.method_string()));
  request->is_head = is_head_request();
  request->path = std::string(path);
  request->query = std::string(query);
  Headers& headers = request->headers;
  for (const auto& field : head) {
    std::string name = absl::AsciiStrToLower(View(field.name_string()));
    // Beast keeps the lines of one name together.
    if (!headers.empty() && headers.back().first == name) {
      absl::StrAppend(&headers.back().second, ", ", View(field.value()));
    } else {
      headers.emplace_back(std::move(name), std::string(View(field.value())));
    }
  }
  // Beast adds the fields of a trailer to this list.
  if (parser_.chunked()) head.clear();
}

std::optional<Response> RequestParser::LimitBody(uint64_t bytes) {
  body_bytes_ = bytes;
  parser_.body_limit(bytes);
  if (parser_.content_length().value_or(0) > bytes) return BodyTooLong();
  return std::nullopt;
}

bool RequestParser::is_head_request() const {
  return parser_.get().method() == wire::verb::head;
}

size_t RequestParser::BytesToReserve() const {
  if (const auto length = parser_.content_length()) {
    return *length > kUncountedBytes ? *length : 0;
  }
  return parser_.get().body().size() > kUncountedBytes ? body_bytes_ : 0;
}

size_t RequestParser::CountFields() const {
  return static_cast<size_t>(
      std::distance(parser_.get().begin(), parser_.get().end()));
}

std::optional<Response> RequestParser::CheckHead() const {
  const auto& head = parser_.get();
  const size_t hosts = head.count(wire::field::host);
  if (hosts > 1 || (hosts == 0 && !http_1_0())) {
    return Malformed("it must have exactly one Host header");
  }
  // Beast ignores other codings, and would take the body for the next request.
  const size_t codings = head.count(wire::field::transfer_encoding);
  if (codings > 1 ||
      (codings == 1 &&
       !absl::EqualsIgnoreCase(View(head[wire::field::transfer_encoding]),
                               "chunked"))) {
    return Malformed("the only supported Transfer-Encoding is chunked");
  }
  return std::nullopt;
}

std::optional<Response> RequestParser::CheckTrailer() const {
  for (const auto& field : parser_.get()) {
    auto error =
        RejectTrailer(absl::AsciiStrToLower(View(field.name_string())));
    if (error) return error;
  }
  return std::nullopt;
}

Response RequestParser::HeadTooLong() const {
  return Error(431, "head_too_long",
               absl::StrCat(has_head() ? "a chunk line or the trailer is"
                                       : "request line and headers are",
                            " longer than ", limits_->head_bytes, " bytes or ",
                            limits_->head_fields, " fields"),
               has_head() ? "leave out chunk extensions and trailers"
                          : "send fewer headers or a shorter path");
}

Response RequestParser::BodyTooLong() const {
  return Error(413, "body_too_long",
               absl::StrCat("the body is longer than ", body_bytes_, " bytes"),
               "split it into several requests");
}

}  // namespace kv739::http
