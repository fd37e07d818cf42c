// Lua raises errors by longjmp(), so no function here holds an object with a
// destructor.
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdint>
#include <lua.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "server/redis/script/binary_libraries.h"
#include "server/redis/script/lua_values.h"

namespace kv739::redis {
namespace {

// Reads the format in argument 1, one field at a time.
class StructFormat {
 public:
  explicit StructFormat(lua_State* lua)
      : lua_(lua), rest_(luaL_checkstring(lua, 1)) {}

  char code() const { return code_; }
  size_t size() const { return size_; }  // 0 for s and c0
  bool is_text() const { return code_ == 'c' || code_ == 's'; }

  bool Next() {
    while ((code_ = *rest_) != '\0') {
      ++rest_;
      if (code_ == '<' || code_ == '>') {
        big_endian_ = code_ == '>';
      } else if (code_ == '!') {
        alignment_ = Count(sizeof(double));
        if (!std::has_single_bit(alignment_)) {
          luaL_error(lua_, "alignment %d is not a power of 2",
                     static_cast<int>(alignment_));
        }
      } else if (code_ != ' ') {
        size_ = SizeOfCode();
        return true;
      }
    }
    return false;
  }

  size_t PaddingAt(size_t position) const {
    const size_t unit =
        is_text() ? 1 : std::clamp<size_t>(size_, 1, alignment_);
    return (unit - (position & (unit - 1))) & (unit - 1);
  }

  void AddNumber(double number, luaL_Buffer* out) const {
    const double whole = std::clamp(std::isnan(number) ? 0 : number, -0x1p63,
                                    0x1.fffffffffffffp63);
    const uint64_t bits =
        code_ == 'f'   ? std::bit_cast<uint32_t>(static_cast<float>(number))
        : code_ == 'd' ? std::bit_cast<uint64_t>(number)
        : whole < 0    ? static_cast<uint64_t>(static_cast<int64_t>(whole))
                       : static_cast<uint64_t>(whole);
    for (size_t n = 0; n < size_; ++n) {
      const size_t place = big_endian_ ? size_ - 1 - n : n;
      luaL_addchar(out, place < sizeof bits ? bits >> 8 * place : 0);
    }
  }

  double NumberOf(absl::string_view bytes) const {
    uint64_t bits = 0;
    for (size_t n = 0; n < size_; ++n) {
      bits = bits << 8 |
             static_cast<uint8_t>(bytes[big_endian_ ? n : size_ - 1 - n]);
    }
    if (code_ == 'f') return std::bit_cast<float>(static_cast<uint32_t>(bits));
    if (code_ == 'd') return std::bit_cast<double>(bits);
    if (absl::ascii_isupper(code_)) return static_cast<double>(bits);
    const size_t unused = 64 - 8 * std::clamp<size_t>(size_, 1, sizeof bits);
    return static_cast<double>(static_cast<int64_t>(bits << unused) >> unused);
  }

 private:
  size_t Count(size_t if_absent) {
    if (!absl::ascii_isdigit(*rest_)) return if_absent;
    size_t count = 0;
    for (; absl::ascii_isdigit(*rest_); ++rest_) {
      count = 10 * count + (*rest_ - '0');
      if (count > INT32_MAX) luaL_error(lua_, "integral size overflow");
    }
    return count;
  }

  size_t SizeOfCode() {
    constexpr size_t kWidestInteger = 32;
    if (absl::StrContains("bBx", code_)) return 1;
    if (absl::StrContains("hH", code_)) return 2;
    if (code_ == 'f') return 4;
    if (absl::StrContains("lLTd", code_)) return 8;
    if (is_text()) return code_ == 'c' ? Count(1) : 0;
    if (code_ != 'i' && code_ != 'I') {
      luaL_argerror(lua_, 1,
                    lua_pushfstring(lua_, "invalid format option '%c'", code_));
    }
    const size_t size = Count(4);
    if (size > kWidestInteger)
      luaL_error(lua_, "integral size is larger than limit of 32");
    return size;
  }

  lua_State* const lua_;
  const char* rest_;
  char code_ = 0;
  size_t size_ = 0;
  size_t alignment_ = 1;
  bool big_endian_ = std::endian::native == std::endian::big;
};

int StructPack(lua_State* lua) {
  StructFormat format(lua);
  lua_pushnil(lua);  // so that a missing argument is not a part of the buffer
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  size_t position = 0;
  for (int argument = 2; format.Next();) {
    size_t size = format.size();
    const size_t zeros = format.PaddingAt(position);
    for (size_t n = 0; n < zeros + (format.code() == 'x' ? 1 : 0); ++n)
      luaL_addchar(&out, 0);
    if (format.is_text()) {
      size_t length = 0;
      const char* const text = luaL_checklstring(lua, argument, &length);
      luaL_argcheck(lua, length >= size, argument, "string too short");
      ++argument;
      if (size == 0) size = length + (format.code() == 's' ? 1 : 0);
      luaL_addlstring(&out, text, size);
    } else if (format.code() != 'x') {
      format.AddNumber(luaL_checknumber(lua, argument++), &out);
    }
    position += zeros + size;
  }
  luaL_pushresult(&out);
  return 1;
}

int StructUnpack(lua_State* lua) {
  StructFormat format(lua);
  luaL_checkstring(lua, 2);
  const absl::string_view data = StringAt(lua, 2);
  const lua_Integer start = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, start > 0, 3, "offset must be 1 or greater");
  lua_settop(lua, 2);
  size_t position = start - 1;
  while (format.Next()) {
    luaL_checkstack(lua, 2, "too many results");
    position += format.PaddingAt(position);
    const absl::string_view rest = absl::ClippedSubstr(data, position);
    size_t size = format.size();
    if (format.code() == 's') {
      size = rest.find('\0') + 1;
      if (size == 0) return luaL_error(lua, "unfinished string in data");
    } else if (format.code() == 'c' && size == 0) {
      if (lua_gettop(lua) == 2 || lua_isnumber(lua, -1) == 0) {
        return luaL_error(lua, "format 'c0' needs a previous size");
      }
      size = lua_tointeger(lua, -1);
      lua_pop(lua, 1);
    }
    luaL_argcheck(lua, position <= data.size() && size <= rest.size(), 2,
                  "data string too short");
    if (format.is_text()) {
      PushString(lua, rest.substr(0, size - (format.code() == 's' ? 1 : 0)));
    } else if (format.code() != 'x') {
      lua_pushnumber(lua, format.NumberOf(rest));
    }
    position += size;
  }
  lua_pushnumber(lua, static_cast<double>(position) + 1);
  return lua_gettop(lua) - 2;
}

int StructSize(lua_State* lua) {
  size_t size = 0;
  for (StructFormat format(lua); format.Next();) {
    luaL_argcheck(lua, !format.is_text() || format.size() > 0, 1,
                  "options 's' and 'c0' have no fixed size");
    size += format.PaddingAt(size) + format.size();
  }
  lua_pushnumber(lua, static_cast<double>(size));
  return 1;
}

constexpr std::array<luaL_Reg, 4> kStructFunctions = {{{"pack", StructPack},
                                                       {"unpack", StructUnpack},
                                                       {"size", StructSize},
                                                       {nullptr, nullptr}}};

}  // namespace

void OpenStruct(lua_State* lua) {
  luaL_register(lua, "struct", kStructFunctions.data());
  lua_pop(lua, 1);
}

}  // namespace kv739::redis
