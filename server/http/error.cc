#include "server/http/error.h"

#include <nlohmann/json.hpp>
#include <string>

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

}  // namespace kv739::http
