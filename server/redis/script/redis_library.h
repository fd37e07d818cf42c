// The table `redis` of a script.
#ifndef KV739_SERVER_REDIS_SCRIPT_REDIS_LIBRARY_H_
#define KV739_SERVER_REDIS_SCRIPT_REDIS_LIBRARY_H_

#include <functional>
#include <string>

#include "server/redis/protocol/reply.h"
#include "server/redis/workspace/script.h"

struct lua_State;

namespace kv739::redis {

struct RedisLibraryState {
  std::function<void(absl::string_view)> log;
  // Of the running script.
  const ScriptInterpreter::CallCommand* call = nullptr;
  bool read_only = false;
  Protocol protocol = Protocol::kResp2;  // as redis.setresp() has set it
  std::string reply;                     // to the last call
};

// Pushes the table.
void PushRedisLibrary(lua_State* lua, RedisLibraryState* state);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_REDIS_LIBRARY_H_
