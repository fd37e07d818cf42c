// What `kv739 server` shares with `member` and `demo`.
#ifndef KV739_CLIENT_COMMAND_CLUSTER_SERVER_H_
#define KV739_CLIENT_COMMAND_CLUSTER_SERVER_H_

#include <string>

#include "client/command/base/command.h"

namespace kv739::command {

int ServerStart(Context& context, const std::string& address, bool is_new,
                const std::string& zone = "");
int ServerDie(Context& context, const std::string& address, bool now);

// The required argument ADDRESS.
void AddAddressArgument(Command* verb, std::string* address);
// The command that removes servers permanently.
Command* AddLeave(Command* parent, const char* name, const char* what,
                  Examples examples);
// `server settings` and `server set`.
void AddServerSettings(Command* server);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_CLUSTER_SERVER_H_
