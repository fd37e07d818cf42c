// `kv739 txn`, `watch`, `lock` and `elect`. Each returns an exit code.
#ifndef KV739_CLIENT_COMMAND_COORDINATION_VERBS_H_
#define KV739_CLIENT_COMMAND_COORDINATION_VERBS_H_

#include <CLI/CLI.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "client/command/base/context.h"

namespace kv739::command {

// `file` is "-" for standard input.
int CommitTransaction(Context& context, const std::string& file);

struct WatchArguments {
  std::string key;
  bool prefix = false;  // `key` is a prefix
  bool list = false;
  bool relist = false;
  std::string cursor_file;  // empty: none
  uint64_t count = 0;       // 0: no limit
  bool leaders = false;     // print the leaders of an election, not events
};
int WatchKeys(Context& context, const WatchArguments& arguments);

struct LockArguments {
  std::string key;
  std::optional<std::string> candidate;  // set in an election
  int64_t ttl_ms = 15'000;
  int wait_ms = KV739_FOREVER;
  std::vector<std::string> command;  // empty: hold the lock until a signal
};
int HoldLock(Context& context, const LockArguments& arguments);

// Adds the commands to the parser; parsing one of them sets *chosen.
void AddCoordinationVerbs(CLI::App* app, std::function<int(Context&)>* chosen);

// To be called before parsing, with the words from the verb on. It keeps the
// parser from interpreting the COMMAND of `lock` and `elect`: it would split an
// argument such as [a,b].
void ProtectCommand(absl::Span<std::string> words);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COORDINATION_VERBS_H_
