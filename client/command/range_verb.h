// range: lists, counts or deletes the keys between two bounds.
#ifndef KV739_CLIENT_COMMAND_RANGE_VERB_H_
#define KV739_CLIENT_COMMAND_RANGE_VERB_H_

#include <CLI/CLI.hpp>
#include <functional>

#include "client/command/base/context.h"

namespace kv739::command {

// Adds the command to the parser. Parsing it sets *chosen.
void AddRangeVerb(CLI::App* app, std::function<int(Context&)>* chosen);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RANGE_VERB_H_
