#include "server/http/error.h"

#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace kv739::http {
namespace {

constexpr char kBasicChallenge[] = "Basic realm=\"kv739\"";

}  // namespace

Response Error(int status, absl::string_view code, absl::string_view message,
               absl::string_view next) {
  const nlohmann::ordered_json json = {{"code", std::string(code)},
                                       {"message", std::string(message)},
                                       {"next", std::string(next)}};
  Response response;
  response.status = status;
  response.content_type = "application/json";
  response.body =
      json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) +
      "\n";
  if (status == 429 || status == 503) {
    response.headers.emplace_back("Retry-After", "1");
  }
  if (status == 401) {
    // Browsers then prompt for a name, which is ignored, and the token.
    response.headers.emplace_back("WWW-Authenticate", kBasicChallenge);
    response.headers.emplace_back("WWW-Authenticate", "Bearer realm=\"kv739\"");
  }
  return response;
}

void RemovePasswordPrompt(Response* response) {
  if (response->status != 401) return;
  std::erase_if(response->headers, [](const auto& header) {
    return header.second == kBasicChallenge;
  });
}

absl::string_view ResumedEventId(const Request& request) {
  const absl::string_view id = request.Header("last-event-id");
  if (id.empty() || request.method != "GET" ||
      !absl::StrContains(absl::AsciiStrToLower(request.Header("accept")),
                         "text/event-stream")) {
    return {};
  }
  return id;
}

void AskToReconnect(absl::string_view last_event_id, Response* response) {
  if (last_event_id.empty() ||
      (response->status != 429 && response->status != 503)) {
    return;
  }
  response->status = 200;
  response->content_type = "text/event-stream";
  // Without the id, a client may forget its position.
  response->body = absl::StrCat(
      "id: ", last_event_id, "\nevent: warning\ndata: ", response->body, "\n");
}

}  // namespace kv739::http
