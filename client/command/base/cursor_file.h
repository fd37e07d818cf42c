// The files in which commands keep the cursor of a watch or a session token, as
// one line. `kind` names the file in messages.
#ifndef KV739_CLIENT_COMMAND_BASE_CURSOR_FILE_H_
#define KV739_CLIENT_COMMAND_BASE_CURSOR_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace kv739::command {

// "" if the file is missing or empty.
absl::StatusOr<std::string> LoadCursor(const std::string& path,
                                       const char* kind = "cursor");
// Replaces the file atomically and durably. A symbolic link stays a link.
absl::Status SaveCursor(const std::string& path, const std::string& cursor,
                        const char* kind = "cursor");

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_CURSOR_FILE_H_
