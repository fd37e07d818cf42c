// The shell. `kv739 demo` gives it further commands.
#ifndef KV739_CLIENT_COMMAND_SHELL_H_
#define KV739_CLIENT_COMMAND_SHELL_H_

#include <functional>
#include <string>
#include <vector>

#include "client/command/base/context.h"

namespace kv739::command {

struct ShellExtension {
  std::vector<std::string> verbs;
  // Runs a line that starts with one of `verbs`, and returns its exit code.
  std::function<int(const std::vector<std::string>& words)> run;
  std::string help;
  bool ctrl_c_leaves = false;  // on an empty line
};

int Shell(Context& context, const ShellExtension& extension = {});

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SHELL_H_
