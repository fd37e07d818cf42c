// What `kv739 watch` shares with `elect --observe`.
#ifndef KV739_CLIENT_COMMAND_COORDINATION_WATCH_H_
#define KV739_CLIENT_COMMAND_COORDINATION_WATCH_H_

#include <cstdint>
#include <string>

#include "client/command/base/command.h"

namespace kv739::command {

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

// The option --count.
CLI::Option* AddCount(CLI::App* verb, uint64_t* count, const char* help);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COORDINATION_WATCH_H_
