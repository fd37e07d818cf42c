#include "server/redis/script/redis_library.h"

#include <array>
#include <cstdint>
#include <lua.hpp>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/sha1.h"
#include "server/redis/commands/version.h"
#include "server/redis/script/lua_values.h"

namespace kv739::redis {
namespace {

// Lua raises errors by longjmp(), so no function that it calls may hold an
// object with a destructor at that time.

constexpr int kHighestLogLevel = 3;
constexpr int kAllReplicationFlags = 3;

RedisLibraryState& LibraryStateOf(lua_State* lua) {
  return *static_cast<RedisLibraryState*>(
      lua_touserdata(lua, lua_upvalueindex(1)));
}

int ReturnError(lua_State* lua, absl::string_view text) {
  PushTableWith(lua, "err", absl::StrCat("ERR ", text));
  return 1;
}

int RaiseError(lua_State* lua, absl::string_view text) {
  ReturnError(lua, text);
  return lua_error(lua);
}

// Sets the state's reply, or returns why the arguments are not a command.
const char* CallCommand(lua_State* lua, RedisLibraryState& state) {
  constexpr size_t kMaxCallBytes = 16 << 20;
  const int count = lua_gettop(lua);
  if (count == 0) {
    return "Please specify at least one argument for this redis lib call";
  }
  Arguments arguments;
  arguments.reserve(count);
  size_t bytes = 0;
  for (int i = 1; i <= count; ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) {
      // Lua's own format has only 14 digits.
      arguments.push_back(FormatLuaNumber(lua_tonumber(lua, i)));
    } else if (lua_type(lua, i) == LUA_TSTRING) {
      arguments.emplace_back(StringAt(lua, i));
    } else {
      return "Lua redis lib command arguments must be strings or integers";
    }
    bytes += arguments.back().size();
    if (bytes > kMaxCallBytes) {
      return "a command in a script is limited to 8000 arguments and 16 MiB";
    }
  }
  const Command* const command =
      state.read_only ? FindCommand(arguments[0]) : nullptr;
  if (command != nullptr && command->Has(Command::kWrite)) {
    return "Write commands are not allowed from read-only scripts.";
  }
  state.reply = (*state.call)(std::move(arguments), state.protocol);
  return nullptr;
}

int RedisProtectedCall(lua_State* lua) {
  RedisLibraryState& state = LibraryStateOf(lua);
  if (const char* error = CallCommand(lua, state))
    return ReturnError(lua, error);
  lua_settop(lua, 0);
  absl::string_view reply = state.reply;
  PushReply(lua, &reply);
  return 1;
}

int RedisCall(lua_State* lua) {
  RedisProtectedCall(lua);
  return StringField(lua, "err") ? lua_error(lua) : 1;
}

bool HasOneString(lua_State* lua) {
  return lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING;
}

constexpr absl::string_view kNotOneString = "wrong number or type of arguments";

int RedisErrorReply(lua_State* lua) {
  if (!HasOneString(lua)) return ReturnError(lua, kNotOneString);
  absl::string_view text = absl::StripPrefix(StringAt(lua, 1), "-");
  text = text.substr(0, text.find_last_not_of("\r\n") + 1);
  const bool has_code = absl::StrContains(text, ' ');
  if (!has_code) return ReturnError(lua, text);
  PushTableWith(lua, "err", text);
  return 1;
}

int RedisStatusReply(lua_State* lua) {
  if (!HasOneString(lua)) return ReturnError(lua, kNotOneString);
  PushTableWith(lua, "ok", StringAt(lua, 1));
  return 1;
}

int RedisSha1Hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return RaiseError(lua, "wrong number of arguments");
  PushString(lua, Sha1Hex(StringAt(lua, 1)));
  return 1;
}

int RedisLog(lua_State* lua) {
  constexpr size_t kMaxLogBytes = 1024;
  const int count = lua_gettop(lua);
  if (count < 2) {
    return RaiseError(lua, "redis.log() requires two arguments or more.");
  }
  if (lua_isnumber(lua, 1) == 0) {
    return RaiseError(lua, "First argument must be a number (log level).");
  }
  const lua_Integer level = lua_tointeger(lua, 1);
  if (level < 0 || level > kHighestLogLevel) {
    return RaiseError(lua, "Invalid debug level.");
  }
  std::string text;
  for (int i = 2; i <= count && text.size() < kMaxLogBytes; ++i) {
    absl::StrAppend(&text, i == 2 ? "" : " ",
                    StringAt(lua, i).substr(0, kMaxLogBytes));
  }
  LibraryStateOf(lua).log(text);
  return 0;
}

int RedisSetResp(lua_State* lua) {
  if (lua_gettop(lua) != 1) {
    return RaiseError(lua, "redis.setresp() requires one argument.");
  }
  const lua_Integer version = lua_tointeger(lua, 1);
  if (version != 2 && version != 3) {
    return RaiseError(lua, "RESP version must be 2 or 3.");
  }
  LibraryStateOf(lua).protocol = static_cast<Protocol>(version);
  return 0;
}

// A script's writes are always replicated, whatever it tells these two.
int RedisReplicateCommands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

int RedisSetRepl(lua_State* lua) {
  if (lua_gettop(lua) != 1) {
    return RaiseError(lua, "redis.set_repl() requires one argument.");
  }
  if ((lua_tointeger(lua, 1) & ~kAllReplicationFlags) != 0) {
    return RaiseError(lua,
                      "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, "
                      "REPL_ALL or REPL_NONE.");
  }
  return 0;
}

constexpr std::array<luaL_Reg, 10> kRedisFunctions = {{
    {"call", RedisCall},
    {"pcall", RedisProtectedCall},
    {"error_reply", RedisErrorReply},
    {"status_reply", RedisStatusReply},
    {"sha1hex", RedisSha1Hex},
    {"log", RedisLog},
    {"setresp", RedisSetResp},
    {"replicate_commands", RedisReplicateCommands},
    {"set_repl", RedisSetRepl},
    {nullptr, nullptr},
}};

constexpr std::array<std::pair<const char*, int>, 10> kRedisConstants = {{
    {"LOG_DEBUG", 0},
    {"LOG_VERBOSE", 1},
    {"LOG_NOTICE", 2},
    {"LOG_WARNING", kHighestLogLevel},
    {"REPL_NONE", 0},
    {"REPL_AOF", 1},
    {"REPL_SLAVE", 2},
    {"REPL_REPLICA", 2},
    {"REPL_ALL", kAllReplicationFlags},
    {"REDIS_VERSION_NUM", kRedisVersionNumber},
}};

}  // namespace

void PushRedisLibrary(lua_State* lua, RedisLibraryState* state) {
  PushTableWith(lua, "REDIS_VERSION", kRedisVersion);
  lua_pushlightuserdata(lua, state);
  luaL_openlib(lua, nullptr, kRedisFunctions.data(), 1);
  for (const auto& [name, number] : kRedisConstants) {
    lua_pushinteger(lua, number);
    lua_setfield(lua, -2, name);
  }
}

}  // namespace kv739::redis
