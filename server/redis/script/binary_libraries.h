// The libraries `cmsgpack` and `struct` of Redis, which Debian does not
// package. Each function defines its global table.
#ifndef KV739_SERVER_REDIS_SCRIPT_BINARY_LIBRARIES_H_
#define KV739_SERVER_REDIS_SCRIPT_BINARY_LIBRARIES_H_

struct lua_State;

namespace kv739::redis {

void OpenMessagePack(lua_State* lua);
void OpenStruct(lua_State* lua);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_BINARY_LIBRARIES_H_
