#include "server/redis/script/standard_library.h"

#include <array>
#include <cmath>
#include <lua.hpp>

#include "server/redis/script/binary_libraries.h"
#include "server/redis/script/lua_values.h"

extern "C" {
#include <lua-bitop.h>
#include <lua-cjson.h>
}

namespace kv739::redis {
namespace {

// Lua raises errors by longjmp(), so no function that it calls may hold an
// object with a destructor at that time.

int ReturnLoaded(lua_State* lua, absl::string_view source, const char* name) {
  if (LoadLuaSource(lua, source, name) == 0) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int LuaLoadString(lua_State* lua) {
  const char* const source = luaL_checkstring(lua, 1);
  return ReturnLoaded(lua, StringAt(lua, 1), luaL_optstring(lua, 2, source));
}

int LuaLoad(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* const name = luaL_optstring(lua, 2, "=(load)");
  luaL_Buffer source;
  luaL_buffinit(lua, &source);
  while (true) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (StringAt(lua, -1).empty()) break;
    luaL_addvalue(&source);
  }
  lua_pop(lua, 1);
  luaL_pushresult(&source);
  return ReturnLoaded(lua, StringAt(lua, -1), name);
}

// As in Redis, it returns the text of an error from redis.call().
int LuaProtectedCall(lua_State* lua) {
  luaL_checkany(lua, 1);
  const bool ok = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) == 0;
  luaL_checkstack(lua, 2, "too many results");
  if (const auto error = ok ? std::nullopt : StringField(lua, "err")) {
    PushString(lua, *error);
    lua_replace(lua, -2);
  }
  lua_pushboolean(lua, ok);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

uint64_t& RandomStateOf(lua_State* lua) {
  return *static_cast<uint64_t*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

// The generator of lrand48(), so that a seed gives the same numbers as in
// Redis.
int LuaRandom(lua_State* lua) {
  uint64_t& state = RandomStateOf(lua);
  state = (state * 0x5deece66d + 0xb) & 0xffff'ffff'ffff;
  const double fraction =
      static_cast<double>((state >> 17) % INT32_MAX) / INT32_MAX;
  const int count = lua_gettop(lua);
  if (count > 2) return luaL_error(lua, "wrong number of arguments");
  if (count == 0) {
    lua_pushnumber(lua, fraction);
    return 1;
  }
  const double low = count == 2 ? luaL_checkint(lua, 1) : 1;
  const double high = luaL_checkint(lua, count);
  luaL_argcheck(lua, low <= high, count, "interval is empty");
  lua_pushnumber(lua, std::floor(fraction * (high - low + 1)) + low);
  return 1;
}

int LuaRandomSeed(lua_State* lua) {
  const uint64_t seed = static_cast<uint32_t>(luaL_checkinteger(lua, 1));
  RandomStateOf(lua) = seed << 16 | 0x330e;
  return 0;
}

int RejectUndefinedGlobal(lua_State* lua) {
  return luaL_error(
      lua, "Script attempted to access nonexistent global variable '%s'",
      luaL_checkstring(lua, 2));
}

int RejectNewGlobal(lua_State* lua) {
  return luaL_error(lua, "Attempt to modify a readonly table");
}

void OpenJson(lua_State* lua) {
  lua_pushcfunction(lua, luaopen_cjson);
  lua_call(lua, 0, 1);
  // The buffer would come from malloc(); see LuaState.
  lua_getfield(lua, -1, "encode_keep_buffer");
  lua_pushboolean(lua, 0);
  lua_call(lua, 1, 0);
  lua_setglobal(lua, "cjson");
}

void ReplaceRandom(lua_State* lua, uint64_t* random) {
  constexpr std::array<luaL_Reg, 3> kFunctions = {
      {{"random", LuaRandom}, {"randomseed", LuaRandomSeed}}};
  lua_pushlightuserdata(lua, random);
  luaL_openlib(lua, LUA_MATHLIBNAME, kFunctions.data(), 1);
  lua_pop(lua, 1);
}

void RemoveUnsafeFunctions(lua_State* lua) {
  for (const char* name :
       {"dofile", "loadfile", "print", "getfenv", "setfenv", "newproxy"}) {
    lua_pushnil(lua);
    lua_setglobal(lua, name);
  }
  lua_getglobal(lua, LUA_STRLIBNAME);
  lua_pushnil(lua);
  lua_setfield(lua, -2, "dump");
  lua_pop(lua, 1);
  lua_register(lua, "load", LuaLoad);
  lua_register(lua, "loadstring", LuaLoadString);
}

void ProtectGlobals(lua_State* lua) {
  lua_newtable(lua);
  lua_pushcfunction(lua, RejectUndefinedGlobal);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, RejectNewGlobal);
  lua_setfield(lua, -2, "__newindex");
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_setmetatable(lua, LUA_GLOBALSINDEX);
}

}  // namespace

void OpenStandardLibrary(lua_State* lua, uint64_t* random) {
  for (const lua_CFunction open : {luaopen_base, luaopen_table, luaopen_string,
                                   luaopen_math, luaopen_bit}) {
    lua_pushcfunction(lua, open);
    lua_call(lua, 0, 0);
  }
  OpenJson(lua);
  OpenMessagePack(lua);
  OpenStruct(lua);
  ReplaceRandom(lua, random);
  lua_register(lua, "pcall", LuaProtectedCall);
  RemoveUnsafeFunctions(lua);
  ProtectGlobals(lua);
}

int LoadLuaSource(lua_State* lua, absl::string_view source, const char* name) {
  // Lua recognizes bytecode by its first byte.
  struct Pieces {
    std::array<absl::string_view, 3> texts;
    size_t next = 0;
  } pieces = {{" ", source, ""}};
  const lua_Reader read = [](lua_State*, void* data, size_t* size) {
    Pieces& from = *static_cast<Pieces*>(data);
    const absl::string_view text = from.texts[from.next];
    if (!text.empty()) ++from.next;
    *size = text.size();
    return text.data();
  };
  // The parser does not protect the name from the garbage collector
  // (CVE-2025-49844).
  lua_pushstring(lua, name);
  const int result = lua_load(lua, read, &pieces, name);
  lua_remove(lua, -2);
  return result;
}

}  // namespace kv739::redis
