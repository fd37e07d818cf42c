// Lua raises errors by longjmp(), so no function here holds an object with a
// destructor.
#include <array>
#include <bit>
#include <cmath>
#include <cstdint>
#include <lua.hpp>
#include <string>

#include "absl/strings/string_view.h"
#include "server/redis/script/binary_libraries.h"
#include "server/redis/script/lua_values.h"

namespace kv739::redis {
namespace {

// As in Redis, deeper tables are packed as nil.
constexpr int kMaxPackedDepth = 16;
constexpr int kMaxUnpackedDepth = 200;

class Packer {
 public:
  Packer(lua_State* lua, std::string* out) : lua_(lua), out_(*out) {}

  void Pack(int index, int depth) {
    const int type = lua_type(lua_, index);
    if (type == LUA_TSTRING) {
      const absl::string_view text = StringAt(lua_, index);
      text.size() >= 32 && text.size() <= UINT8_MAX
          ? Put(0xd9, text.size(), 1)
          : PutSize(text.size(), 0xa0, 32, 0xda);
      out_.append(text.data(), text.size());
    } else if (type == LUA_TNUMBER) {
      PackNumber(lua_tonumber(lua_, index));
    } else if (type == LUA_TTABLE && depth < kMaxPackedDepth) {
      PackTable(index, depth + 1);
    } else {
      Put(type != LUA_TBOOLEAN              ? 0xc0
          : lua_toboolean(lua_, index) != 0 ? 0xc3
                                            : 0xc2);
    }
  }

 private:
  void Put(uint64_t code, uint64_t number = 0, int bytes = 0) {
    out_.push_back(static_cast<char>(code));
    while (bytes-- > 0) out_.push_back(static_cast<char>(number >> 8 * bytes));
  }
  void PutSize(size_t size, int short_code, size_t short_end, int code) {
    if (size < short_end) return Put(short_code + size);
    size <= UINT16_MAX ? Put(code, size, 2) : Put(code + 1, size, 4);
  }

  void PackNumber(double number) {
    if (std::trunc(number) != number || number < -0x1p63 || number >= 0x1p63) {
      const auto narrow = static_cast<float>(number);
      return narrow == number ? Put(0xca, std::bit_cast<uint32_t>(narrow), 4)
                              : Put(0xcb, std::bit_cast<uint64_t>(number), 8);
    }
    const auto whole = static_cast<int64_t>(number);
    if (whole >= -32 && whole <= INT8_MAX) return Put(whole);
    const int bits = whole < 0
                         ? std::bit_width(~static_cast<uint64_t>(whole)) + 1
                         : std::bit_width(static_cast<uint64_t>(whole));
    const int step = bits <= 8 ? 0 : bits <= 16 ? 1 : bits <= 32 ? 2 : 3;
    Put((whole < 0 ? 0xd0 : 0xcc) + step, whole, 1 << step);
  }

  // An array has exactly the keys 1 to n.
  void PackTable(int index, int depth) {
    luaL_checkstack(lua_, 3, "in cmsgpack.pack");
    size_t count = 0;
    double highest = 0;
    for (lua_pushnil(lua_); lua_next(lua_, index) != 0;
         lua_pop(lua_, 1), ++count) {
      const double key =
          lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      highest = key >= 1 && std::trunc(key) == key ? std::fmax(highest, key)
                                                   : INFINITY;
    }
    if (highest == static_cast<double>(count)) {
      PutSize(count, 0x90, 16, 0xdc);
      for (size_t n = 1; n <= count; ++n, lua_pop(lua_, 1)) {
        lua_rawgeti(lua_, index, static_cast<int>(n));
        Pack(lua_gettop(lua_), depth);
      }
      return;
    }
    PutSize(count, 0x80, 16, 0xde);
    for (lua_pushnil(lua_); lua_next(lua_, index) != 0; lua_pop(lua_, 1)) {
      Pack(lua_gettop(lua_) - 1, depth);
      Pack(lua_gettop(lua_), depth);
    }
  }

  lua_State* const lua_;
  std::string& out_;
};

class Unpacker {
 public:
  Unpacker(lua_State* lua, absl::string_view bytes) : lua_(lua), rest_(bytes) {}

  size_t left() const { return rest_.size(); }

  void Push(int depth) {
    if (depth == kMaxUnpackedDepth)
      luaL_error(lua_, "Too deeply nested input.");
    luaL_checkstack(
        lua_, 3,
        "too many return values at once; use unpack_one or unpack_limit");
    const auto code = static_cast<int>(Number(1));
    if (code < 0x80 || code >= 0xe0)
      return lua_pushinteger(lua_, static_cast<int8_t>(code));
    if (code < 0xa0) return PushTable(code & 15, /*is_map=*/code < 0x90, depth);
    if (code < 0xc0) return PushString(lua_, Take(code & 31));
    if (code == 0xc0) return lua_pushnil(lua_);
    if (code == 0xc2 || code == 0xc3) return lua_pushboolean(lua_, code & 1);
    if (code >= 0xdc)
      return PushTable(Number(2 << (code & 1)), code >= 0xde, depth);
    if (code >= 0xd9) return PushString(lua_, Take(Number(1 << (code - 0xd9))));
    if (code < 0xca || code > 0xd3)
      luaL_error(lua_, "Bad data format in input.");
    lua_pushnumber(lua_, NumberOfCode(code));
  }

 private:
  absl::string_view Take(uint64_t count) {
    if (count > rest_.size()) luaL_error(lua_, "Missing bytes in input.");
    const absl::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }
  uint64_t Number(int bytes) {
    uint64_t number = 0;
    for (const char byte : Take(bytes))
      number = number << 8 | static_cast<uint8_t>(byte);
    return number;
  }
  double NumberOfCode(int code) {
    if (code == 0xca)
      return std::bit_cast<float>(static_cast<uint32_t>(Number(4)));
    if (code == 0xcb) return std::bit_cast<double>(Number(8));
    const int bytes = 1 << (code & 3);
    const uint64_t bits = Number(bytes);
    if (code < 0xd0) return static_cast<double>(bits);
    const int unused = 64 - 8 * bytes;
    return static_cast<double>(static_cast<int64_t>(bits << unused) >> unused);
  }
  void PushTable(uint64_t count, bool is_map, int depth) {
    lua_newtable(lua_);
    for (uint64_t n = 1; n <= count; ++n) {
      is_map ? Push(depth + 1) : lua_pushnumber(lua_, static_cast<double>(n));
      Push(depth + 1);
      lua_rawset(lua_, -3);
    }
  }

  lua_State* const lua_;
  absl::string_view rest_;
};

int MessagePackPack(lua_State* lua) {
  static auto* const bytes = new std::string;
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  bytes->clear();
  for (int n = 1; n <= count; ++n) Packer(lua, bytes).Pack(n, 0);
  PushString(lua, *bytes);
  std::string().swap(*bytes);
  return 1;
}

// With a limit or an offset, the next offset comes first; -1 at the end.
int UnpackValues(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  luaL_checkstring(lua, 1);
  const absl::string_view bytes = StringAt(lua, 1);
  if (limit < 0 || offset < 0 || static_cast<size_t>(offset) > bytes.size()) {
    return luaL_error(
        lua, "Invalid request to unpack with offset of %d and limit of %d.",
        static_cast<int>(offset), static_cast<int>(limit));
  }
  lua_settop(lua, 1);
  const bool all = limit == 0 && offset == 0;
  Unpacker in(lua, bytes.substr(offset));
  int count = 0;
  for (; in.left() > 0 && (all || count < limit); ++count) in.Push(0);
  if (all) return count;
  lua_pushinteger(
      lua,
      in.left() == 0 ? -1 : static_cast<lua_Integer>(bytes.size() - in.left()));
  lua_insert(lua, 2);
  return count + 1;
}

constexpr std::array<luaL_Reg, 5> kMessagePackFunctions = {{
    {"pack", MessagePackPack},
    {"unpack", [](lua_State* lua) { return UnpackValues(lua, 0, 0); }},
    {"unpack_one",
     [](lua_State* lua) {
       return UnpackValues(lua, 1, luaL_optinteger(lua, 2, 0));
     }},
    {"unpack_limit",
     [](lua_State* lua) {
       return UnpackValues(lua, luaL_checkinteger(lua, 2),
                           luaL_optinteger(lua, 3, 0));
     }},
    {nullptr, nullptr},
}};

}  // namespace

void OpenMessagePack(lua_State* lua) {
  luaL_register(lua, "cmsgpack", kMessagePackFunctions.data());
  lua_pop(lua, 1);
}

}  // namespace kv739::redis
