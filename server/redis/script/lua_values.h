// Redis's conversions between Lua values and replies. They call no metamethod,
// so no code of the script runs in them.
#ifndef KV739_SERVER_REDIS_SCRIPT_LUA_VALUES_H_
#define KV739_SERVER_REDIS_SCRIPT_LUA_VALUES_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "server/redis/protocol/reply.h"

struct lua_State;

namespace kv739::redis {

void PushString(lua_State* lua, absl::string_view text);
// Converts a number in place. Empty for other types.
absl::string_view StringAt(lua_State* lua, int index);
// Pushes {field = text}.
void PushTableWith(lua_State* lua, const char* field, absl::string_view text);
// None unless the value on top is a table with a string in that field.
std::optional<absl::string_view> StringField(lua_State* lua, const char* field);

std::string FormatLuaNumber(double number);

// Pushes the value for the first reply in `bytes`, and takes that off.
void PushReply(lua_State* lua, absl::string_view* bytes);
// Encodes the value on top. `script_protocol` is that of redis.setresp().
void AddLuaValue(lua_State* lua, Protocol script_protocol, Reply* reply);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_LUA_VALUES_H_
