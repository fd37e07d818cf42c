// The commands on one key: get, put and so on. key_verbs.cc declares each one
// with its arguments, help, examples and output.
#ifndef KV739_CLIENT_COMMAND_KEY_VERBS_H_
#define KV739_CLIENT_COMMAND_KEY_VERBS_H_

#include <CLI/CLI.hpp>
#include <functional>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/command/base/context.h"

namespace kv739::command {

// Adds the commands to the parser; parsing one of them sets *chosen.
void AddKeyVerbs(CLI::App* app, std::function<int(Context&)>* chosen);

// The examples of a command such as "kv739 get"; none for other commands.
std::vector<absl::string_view> KeyVerbExamples(absl::string_view command);

// Rejects -1, which the parser would read as a very large number.
CLI::Validator WholeNumber();

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEY_VERBS_H_
