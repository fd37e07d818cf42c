// The globals of a script, except `redis`, KEYS and ARGV: the parts of Lua's
// library that use neither files nor bytecode, cjson and bit.
#ifndef KV739_SERVER_REDIS_SCRIPT_STANDARD_LIBRARY_H_
#define KV739_SERVER_REDIS_SCRIPT_STANDARD_LIBRARY_H_

#include <cstdint>

#include "absl/strings/string_view.h"

struct lua_State;

namespace kv739::redis {

// Afterwards it is an error to read or set an undefined global, except with
// lua_rawset(). math.random() keeps its state in `random`.
void OpenStandardLibrary(lua_State* lua, uint64_t* random);

// As luaL_loadbuffer(), but never takes `source` for bytecode.
int LoadLuaSource(lua_State* lua, absl::string_view source, const char* name);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_STANDARD_LIBRARY_H_
