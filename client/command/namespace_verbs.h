// `kv739 namespace`. Each verb runs to its end and returns an exit code.
#ifndef KV739_CLIENT_COMMAND_NAMESPACE_VERBS_H_
#define KV739_CLIENT_COMMAND_NAMESPACE_VERBS_H_

#include <functional>
#include <string>

#include "client/command/base/context.h"

namespace CLI {
class App;
}

namespace kv739::command {

struct NamespaceArguments {
  v1::ChangeNamespaceRequest given;  // `add` uses only its settings
  bool wait = false;
};

int NamespaceAdd(Context& context, const NamespaceArguments& arguments);
int NamespaceSet(Context& context, const NamespaceArguments& arguments);
int NamespaceRemove(Context& context, const std::string& name);
int NamespaceList(Context& context);

// Parsing one of the subcommands sets *chosen.
void AddNamespaceVerbs(CLI::App* app, std::function<int(Context&)>* chosen);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_NAMESPACE_VERBS_H_
