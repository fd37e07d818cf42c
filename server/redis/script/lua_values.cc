#include "server/redis/script/lua_values.h"

#include <cstdint>
#include <lua.hpp>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "server/redis/protocol/reply_reader.h"

namespace kv739::redis {
namespace {

constexpr int kStackSlotsPerLevel = 8;

// Replaces the value on top by {field = value}.
void WrapInTable(lua_State* lua, const char* field) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, field);
}

void PushAggregate(lua_State* lua, const ReplyElement& element,
                   absl::string_view* bytes) {
  lua_newtable(lua);
  for (int64_t i = 1; i <= element.number; ++i) {
    if (element.type == '*') lua_pushinteger(lua, i);
    PushReply(lua, bytes);
    if (element.type == '%') PushReply(lua, bytes);
    if (element.type == '~') lua_pushboolean(lua, 1);
    lua_rawset(lua, -3);
  }
  if (element.type == '%') WrapInTable(lua, "map");
  if (element.type == '~') WrapInTable(lua, "set");
}

// Pushes that field of the table on top if it has the type.
bool PushField(lua_State* lua, const char* field, int type) {
  lua_pushstring(lua, field);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

// Each method encodes the value on top, and leaves it there.
class ValueEncoder {
 public:
  ValueEncoder(lua_State* lua, Protocol script_protocol, Reply* reply)
      : lua_(lua), script_protocol_(script_protocol), reply_(*reply) {}

  void Add() {
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return reply_.Bulk(StringAt(lua_, -1));
      case LUA_TNUMBER:
        return AddInteger(lua_tonumber(lua_, -1));
      case LUA_TBOOLEAN:
        return AddBoolean(lua_toboolean(lua_, -1) != 0);
      case LUA_TTABLE:
        return AddTable();
      default:
        return reply_.Null();
    }
  }

 private:
  bool IsResp3() const { return reply_.protocol() == Protocol::kResp3; }

  void AddAndPop() {
    Add();
    lua_pop(lua_, 1);
  }

  // Out of range, the result is that of Redis on x86-64.
  void AddInteger(double number) {
    const bool fits = number >= -0x1p63 && number < 0x1p63;
    reply_.Integer(fits ? static_cast<int64_t>(number) : INT64_MIN);
  }

  void AddBoolean(bool value) {
    if (script_protocol_ == Protocol::kResp2) {
      return value ? reply_.Integer(1) : reply_.Null();
    }
    if (!IsResp3()) return reply_.Integer(value ? 1 : 0);
    reply_.Encoded(value ? "#t\r\n" : "#f\r\n");
  }

  void AddNumberText(absl::string_view type, absl::string_view text) {
    if (!IsResp3()) return reply_.Bulk(text);
    reply_.Encoded(absl::StrCat(type, text, "\r\n"));
  }

  void AddTable() {
    if (depth_ == kMaxReplyDepth ||
        lua_checkstack(lua_, kStackSlotsPerLevel) == 0) {
      return reply_.Error("ERR reached lua stack limit");
    }
    if (AddLine() || AddDouble() || AddVerbatim()) return;
    ++depth_;
    if (!AddMembers("map", /*with_values=*/true) &&
        !AddMembers("set", /*with_values=*/false)) {
      AddArray();
    }
    --depth_;
  }

  bool AddLine() {
    if (const auto error = StringField(lua_, "err")) {
      reply_.Error(*error);
    } else if (const auto status = StringField(lua_, "ok")) {
      reply_.Status(*status);
    } else if (const auto digits = StringField(lua_, "big_number")) {
      AddNumberText("(",
                    absl::StrReplaceAll(*digits, {{"\r", " "}, {"\n", " "}}));
    } else {
      return false;
    }
    return true;
  }

  bool AddDouble() {
    if (!PushField(lua_, "double", LUA_TNUMBER)) return false;
    AddNumberText(",", FormatLuaNumber(lua_tonumber(lua_, -1)));
    lua_pop(lua_, 1);
    return true;
  }

  bool AddVerbatim() {
    if (!PushField(lua_, "verbatim_string", LUA_TTABLE)) return false;
    const auto format = StringField(lua_, "format");
    const auto text = StringField(lua_, "string");
    lua_pop(lua_, 1);
    if (!format || !text) return false;
    if (IsResp3()) {
      reply_.Encoded(absl::StrFormat("=%d\r\n%-3.3s:%s\r\n", text->size() + 4,
                                     *format, *text));
    } else {
      reply_.Bulk(*text);
    }
    return true;
  }

  bool AddMembers(const char* field, bool with_values) {
    if (!PushField(lua_, field, LUA_TTABLE)) return false;
    size_t count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) ++count;
    with_values ? reply_.Map(count) : reply_.Set(count);
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
      if (reply_.overflowed()) continue;
      lua_pushvalue(lua_, -2);
      AddAndPop();
      if (with_values) Add();
    }
    lua_pop(lua_, 1);
    return true;
  }

  // It ends before the first nil.
  void AddArray() {
    int count = 0;
    for (bool more = true; more; lua_pop(lua_, 1)) {
      lua_rawgeti(lua_, -1, count + 1);
      more = !lua_isnil(lua_, -1);
      if (more) ++count;
    }
    reply_.Array(count);
    for (int i = 1; i <= count && !reply_.overflowed(); ++i) {
      lua_rawgeti(lua_, -1, i);
      AddAndPop();
    }
  }

  lua_State* const lua_;
  const Protocol script_protocol_;
  Reply& reply_;
  int depth_ = 0;
};

}  // namespace

void PushString(lua_State* lua, absl::string_view text) {
  lua_pushlstring(lua, text.empty() ? "" : text.data(), text.size());
}

absl::string_view StringAt(lua_State* lua, int index) {
  size_t size = 0;
  const char* const text = lua_tolstring(lua, index, &size);
  return text == nullptr ? "" : absl::string_view(text, size);
}

void PushTableWith(lua_State* lua, const char* field, absl::string_view text) {
  PushString(lua, text);
  WrapInTable(lua, field);
}

std::optional<absl::string_view> StringField(lua_State* lua,
                                             const char* field) {
  if (!lua_istable(lua, -1) || !PushField(lua, field, LUA_TSTRING)) {
    return std::nullopt;
  }
  const absl::string_view text = StringAt(lua, -1);
  lua_pop(lua, 1);  // the table keeps the string alive
  return text;
}

std::string FormatLuaNumber(double number) {
  return absl::StrFormat("%.17g", number);
}

void PushReply(lua_State* lua, absl::string_view* bytes) {
  luaL_checkstack(lua, kStackSlotsPerLevel, "the reply is nested too deeply");
  ReplyElement element;
  if (!ReadReplyElement(bytes, &element)) {
    luaL_error(lua, "the command has a malformed reply");
  }
  if (element.type != ':' && element.number < 0) return lua_pushboolean(lua, 0);
  double number = 0;
  switch (element.type) {
    case '+':
      return PushTableWith(lua, "ok", element.text);
    case '-':
      return PushTableWith(lua, "err", element.text);
    case ':':
      return lua_pushnumber(lua, static_cast<double>(element.number));
    case '$':
      return PushString(lua, element.text);
    case '_':
      return lua_pushnil(lua);
    case '#':
      return lua_pushboolean(lua, element.text == "t");
    case '(':
      return PushTableWith(lua, "big_number", element.text);
    case ',':
      lua_pushnumber(lua, absl::SimpleAtod(element.text, &number) ? number : 0);
      return WrapInTable(lua, "double");
    case '=':
      PushTableWith(lua, "format", element.text.substr(0, 3));
      PushString(lua, element.text.substr(4));
      lua_setfield(lua, -2, "string");
      return WrapInTable(lua, "verbatim_string");
    default:
      return PushAggregate(lua, element, bytes);
  }
}

void AddLuaValue(lua_State* lua, Protocol script_protocol, Reply* reply) {
  ValueEncoder(lua, script_protocol, reply).Add();
}

}  // namespace kv739::redis
