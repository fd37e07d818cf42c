// `kv739 recover`. Each function returns an exit code.
#ifndef KV739_CLIENT_COMMAND_RECOVER_VERBS_H_
#define KV739_CLIENT_COMMAND_RECOVER_VERBS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/command/base/context.h"

namespace kv739::command {

struct RecoverArguments {
  std::vector<std::string> lost;  // of `plan`
  std::string file;               // of `apply`; "-": standard input
  bool accept_data_loss = false;
  uint64_t version_floor = 0;
  bool dry_run = false;  // of `open`
};

int RecoverPlan(Context& context, const RecoverArguments& arguments);
int RecoverApply(Context& context, const RecoverArguments& arguments);
int RecoverOpen(Context& context, const RecoverArguments& arguments);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_VERBS_H_
