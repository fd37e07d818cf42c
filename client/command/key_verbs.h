// The commands on keys: get, put and so on. key_verbs.cc declares each one
// with its arguments, help, examples and output.
#ifndef KV739_CLIENT_COMMAND_KEY_VERBS_H_
#define KV739_CLIENT_COMMAND_KEY_VERBS_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/command/base/context.h"

namespace kv739::command {

bool IsKeyVerb(absl::string_view name);

// Adds the commands to the parser, or `only` one of them. Parsing one sets
// *chosen.
void AddKeyVerbs(CLI::App* app, std::function<int(Context&)>* chosen,
                 absl::string_view only = "");

// The examples of a command such as "kv739 get"; none for other commands.
std::vector<absl::string_view> KeyVerbExamples(absl::string_view command);

// Rejects -1, which the parser would read as a very large number.
CLI::Validator WholeNumber();

// The milliseconds of a time to live such as "30s". Throws the parser's error
// for the argument `name`.
int64_t TtlArgument(const char* name, const std::string& word);

// "1m29.5s", or "off" for 0.
std::string TtlText(int64_t ttl_ms);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEY_VERBS_H_
