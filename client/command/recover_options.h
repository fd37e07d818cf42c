// The command line of `kv739 recover`.
#ifndef KV739_CLIENT_COMMAND_RECOVER_OPTIONS_H_
#define KV739_CLIENT_COMMAND_RECOVER_OPTIONS_H_

#include <CLI/CLI.hpp>
#include <functional>

#include "client/command/base/context.h"

namespace kv739::command {

// Parsing one of the subcommands sets *chosen.
void AddRecoverVerbs(CLI::App* app, std::function<int(Context&)>* chosen);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_OPTIONS_H_
