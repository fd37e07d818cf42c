// The examples that `--help` shows. A test parses every one of them.
#ifndef KV739_CLIENT_COMMAND_EXAMPLES_H_
#define KV739_CLIENT_COMMAND_EXAMPLES_H_

#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::command {

// The examples of a command such as "kv739 server start". A command that has
// subcommands gets the first example of each.
std::vector<absl::string_view> ExamplesOf(absl::string_view command);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_EXAMPLES_H_
