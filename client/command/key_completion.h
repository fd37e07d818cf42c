// Completes keys in the shell, one directory of a key at a time.
#ifndef KV739_CLIENT_COMMAND_KEY_COMPLETION_H_
#define KV739_CLIENT_COMMAND_KEY_COMPLETION_H_

#include <optional>

#include "absl/strings/string_view.h"
#include "client/command/base/context.h"
#include "client/command/base/line.h"

namespace kv739::command {

// `typed` is the line up to the cursor. Returns nothing if its last word is not
// a key. Reads at most 2000 keys for at most half a second; if there are more,
// it lists some and inserts nothing.
std::optional<Completion> CompleteKey(Context& context,
                                      absl::string_view typed);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEY_COMPLETION_H_
