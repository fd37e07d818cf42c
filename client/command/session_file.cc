#include "client/command/session_file.h"

#include <string>

#include "client/command/base/cursor_file.h"

namespace kv739::command {
namespace {

constexpr char kSessionFileKind[] = "session";

absl::Status SaveSession(kv739_client* client, const std::string& path,
                         const std::string& loaded) {
  // Another command may have written the file meanwhile.
  const absl::StatusOr<std::string> stored = LoadCursor(path, kSessionFileKind);
  if (!stored.ok()) return stored.status();
  if (*stored != loaded) kv739_client_session_import(client, stored->c_str());
  const char* const token = kv739_client_session_export(client);
  if (token == nullptr) return absl::InternalError(kv739_last_error());
  return *stored == token ? absl::OkStatus()
                          : SaveCursor(path, token, kSessionFileKind);
}

}  // namespace

int RunInSession(Context& context, const std::function<int(Context&)>& verb) {
  const std::string path = context.options.session_file;
  if (path.empty()) return verb(context);
  const absl::StatusOr<std::string> token = LoadCursor(path, kSessionFileKind);
  if (!token.ok()) return context.FailUsage(token.status());
  context.ContinueSession(*token);
  const int exit = verb(context);
  if (context.opened_data() == nullptr) return exit;
  const absl::Status saved = SaveSession(context.opened_data(), path, *token);
  if (saved.ok()) return exit;
  context.Fail(kUnwritten, std::string(saved.message()));
  return exit == kOk ? kUnwritten : exit;
}

}  // namespace kv739::command
