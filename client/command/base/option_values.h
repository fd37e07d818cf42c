// Rules for the values of all options and arguments.
#ifndef KV739_CLIENT_COMMAND_BASE_OPTION_VALUES_H_
#define KV739_CLIENT_COMMAND_BASE_OPTION_VALUES_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::command {

// Call it when `app` has all its commands, and then parse `words`. It makes
// `--name=` an empty value and numbers with leading zeros decimal. If `app`
// has the flag --escaped, that applies to keys and values.
void PrepareValues(CLI::App* app, std::vector<std::string>* words);

// One of those words as the user typed it.
std::string AsTyped(absl::string_view word);

// An empty value usually comes from an unset variable of a script. It is an
// error unless its option or argument has this check.
CLI::Validator MayBeEmpty();

// After parsing: that error, or "".
std::string EmptyValue(CLI::App* app);

// Rejects -1, which the parser would read as a very large number.
CLI::Validator WholeNumber();

// The milliseconds of a time to live such as "30s". Throws the parser's error
// for the argument `name`.
int64_t TtlArgument(const char* name, const std::string& word);

// The required argument GROUP.
void AddGroupArgument(CLI::App* verb, uint64_t* group);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_OPTION_VALUES_H_
