// The options --consistent, --loose and --view of the verbs that read.
#ifndef KV739_CLIENT_COMMAND_BASE_VIEW_OPTIONS_H_
#define KV739_CLIENT_COMMAND_BASE_VIEW_OPTIONS_H_

#include <cstdint>
#include <optional>

#include "client/command/base/command.h"
#include "client/command/base/context.h"

namespace kv739::command {

struct ViewArguments {
  std::optional<bool> consistent;  // none: the verb decides
  uint64_t token = 0;
};

// Opening may wait long for the next pause of writes.
inline int ViewTimeoutMs(const Context& context) {
  return context.options.timeout_ms > 0 ? context.options.timeout_ms : 30'000;
}
// They exclude the options that `verb` has for other kinds of reads.
void AddViewOptions(CLI::App* verb, ViewArguments* view);
// Runs `action` with a view as its Context::Data(), if the options or else
// `by_default` want one.
int RunInView(Context& context, const ViewArguments& view, bool by_default,
              const Action& action);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_VIEW_OPTIONS_H_
