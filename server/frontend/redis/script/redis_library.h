// The table `redis` of a script.
#ifndef KV739_SERVER_FRONTEND_REDIS_SCRIPT_REDIS_LIBRARY_H_
#define KV739_SERVER_FRONTEND_REDIS_SCRIPT_REDIS_LIBRARY_H_

#include "server/frontend/redis/protocol/reply.h"
#include "server/frontend/redis/script/channel.h"

struct lua_State;

namespace kv739::redis {

struct RedisLibraryState {
  ScriptChannel* server = nullptr;
  Protocol protocol = Protocol::kResp2;  // as redis.setresp() has set it
};

// Pushes the table.
void PushRedisLibrary(lua_State* lua, RedisLibraryState* state);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_SCRIPT_REDIS_LIBRARY_H_
