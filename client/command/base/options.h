// What every verb knows: where the cluster file is, how to show results, how
// long to wait.
#ifndef KV739_CLIENT_COMMAND_OPTIONS_H_
#define KV739_CLIENT_COMMAND_OPTIONS_H_

#include <string>

#include "client/command/base/io.h"
#include "kv/cluster/find_cluster.h"
#include "kv/cluster/find_security.h"

namespace kv739::command {

struct Options {
  std::string config;  // -c: a file or addresses; empty: searched
  bool json = false;
  int timeout_ms = 0;          // 0: the verb's own
  int connect_timeout_ms = 0;  // 0: the library's own
  std::string color = "auto";
  kv::ClientSecurity security;
  std::string key_namespace;  // overrides that of the connection string
  std::string session_file;
};

// auto: on a terminal, unless NO_COLOR is set to something or TERM is dumb.
bool UseColor(const std::string& when, bool terminal, const GetEnv& env);

// Where the shell's history is: $XDG_STATE_HOME or ~/.local/state, then
// kv739/history. Empty when there is no home.
std::string HistoryPath(const GetEnv& env);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_OPTIONS_H_
