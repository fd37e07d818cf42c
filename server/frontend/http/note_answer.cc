#include "server/frontend/http/note_answer.h"

#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace kv739::gateway {
namespace {

absl::Status OutcomeOf(const http::Response& response) {
  if (response.status < 400) return absl::OkStatus();
  const auto error =
      nlohmann::ordered_json::parse(response.body, nullptr, false);
  const std::string why = error.is_object() ? error.value("message", "") : "";
  if (response.status == 401) return absl::UnauthenticatedError(why);
  if (response.status == 403 || response.status == 421) {
    return absl::PermissionDeniedError(why);
  }
  return response.status < 500 ? absl::FailedPreconditionError(why)
                               : absl::UnknownError(why);
}

}  // namespace

void NoteAnswer(const server::Access& access, const http::Request& request,
                absl::string_view detail, const http::Response& response) {
  access.Note(request.caller, request.client,
              absl::StrCat(request.method, " ", request.path), detail,
              OutcomeOf(response));
}

}  // namespace kv739::gateway
