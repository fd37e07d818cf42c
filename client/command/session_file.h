// --session-file: one session over several commands.
#ifndef KV739_CLIENT_COMMAND_SESSION_FILE_H_
#define KV739_CLIENT_COMMAND_SESSION_FILE_H_

#include <functional>

#include "client/command/base/context.h"

namespace kv739::command {

// Runs `verb` in the session of the file, if there is the option, and saves
// what the command has seen. Returns the exit code.
int RunInSession(Context& context, const std::function<int(Context&)>& verb);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SESSION_FILE_H_
