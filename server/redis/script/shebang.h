// The optional first line of a script: "#!lua flags=no-writes,allow-oom".
#ifndef KV739_SERVER_REDIS_SCRIPT_SHEBANG_H_
#define KV739_SERVER_REDIS_SCRIPT_SHEBANG_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::redis {

struct ScriptSource {
  absl::string_view code;  // with the line numbers of the whole script
  bool read_only = false;
};

// The message of a failure starts with the error code.
absl::StatusOr<ScriptSource> ParseShebang(absl::string_view body);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_SHEBANG_H_
