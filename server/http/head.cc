#include "server/http/head.h"

#include <ctime>
#include <utility>

// After <utility>, which it forgets.
#include <boost/beast/http/status.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739::http {
namespace {

// Formatted once a second.
absl::string_view CurrentDate() {
  thread_local time_t formatted = -1;
  thread_local std::string text;
  const time_t now = time(nullptr);
  if (std::exchange(formatted, now) != now) {
    // The names are English, since the server never sets a locale.
    text = absl::FormatTime("%a, %d %b %Y %H:%M:%S GMT", absl::FromTimeT(now),
                            absl::UTCTimeZone());
  }
  return text;
}

}  // namespace

std::string HeadOf(const Response& response, const HeadOptions& options) {
  const auto reason = boost::beast::http::obsolete_reason(
      static_cast<boost::beast::http::status>(response.status));
  std::string head = absl::StrCat(
      options.http_1_0 ? "HTTP/1.0 " : "HTTP/1.1 ", response.status, " ",
      absl::string_view(reason.data(), reason.size()), "\r\n");
  const auto add = [&head](absl::string_view name, absl::string_view value) {
    absl::StrAppend(&head, name, ": ", value, "\r\n");
  };
  add("Date", CurrentDate());
  if (!response.content_type.empty()) {
    add("Content-Type", response.content_type);
  }
  if (!response.content_encoding.empty()) {
    add("Content-Encoding", response.content_encoding);
  }
  for (const auto& [name, value] : response.headers) add(name, value);
  // Each version has its own default.
  if (options.keep == options.http_1_0) {
    add("Connection", options.keep ? "keep-alive" : "close");
  }
  if (response.streams) {
    if (!options.http_1_0) add("Transfer-Encoding", "chunked");
  } else if (response.status != 204 && response.status != 304) {
    add("Content-Length", absl::StrCat(response.body.size()));
  }
  head += "\r\n";
  return head;
}

}  // namespace kv739::http
