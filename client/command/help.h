// The layout of `kv739 --help`. cmake/man.sh and cmake/cli_page.sh parse it.
#ifndef KV739_CLIENT_COMMAND_HELP_H_
#define KV739_CLIENT_COMMAND_HELP_H_

#include <CLI/CLI.hpp>

namespace kv739::command {

// Call it before adding commands, which inherit the layout. Descriptions and
// footers are wrapped at 80 columns; an indented line of a footer is printed
// unchanged.
void UseHelpLayout(CLI::App* app);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_HELP_H_
