#include "server/redis/script/interpreter.h"

#include <algorithm>
#include <chrono>
#include <lua.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/redis/script/lua_values.h"
#include "server/redis/script/shebang.h"
#include "server/redis/script/standard_library.h"

namespace kv739::redis {
namespace {

constexpr char kChunkName[] = "@user_script";
constexpr char kLoadedScript[] = "kv739.script";  // in the registry
constexpr size_t kMaxCacheBytes = 12 << 20;
constexpr size_t kMaxCompiledScripts = 1000;
// Between these sizes of bytecode, a script gets a state of its own.
constexpr size_t kQuicklyLoadedBytes = 1 << 10;
constexpr size_t kLargestLoadedBytes = 256 << 10;
constexpr uint64_t kRunsBeforeOwnState = 4;

// The message handler of a run. Its upvalue is the script's SHA-1.
int DescribeLuaError(lua_State* lua) {
  std::string text;
  if (const auto error = StringField(lua, "err")) {
    text = std::string(*error);
  } else if (lua_isstring(lua, -1) != 0) {
    text = absl::StrCat("ERR ", StringAt(lua, -1));
  } else {
    text = absl::StrCat("ERR ", luaL_typename(lua, -1));
  }
  lua_Debug frame;
  for (int level = 1; lua_getstack(lua, level, &frame) != 0; ++level) {
    lua_getinfo(lua, "Sl", &frame);
    if (frame.currentline < 0) continue;  // not a Lua function
    absl::StrAppend(&text, " script: ", StringAt(lua, lua_upvalueindex(1)),
                    ", on ", Excerpt(frame.source), ":", frame.currentline,
                    ".");
    break;
  }
  PushTableWith(lua, "err", text);
  return 1;
}

// Pops the value.
void DefineGlobal(lua_State* lua, const char* name) {
  lua_pushstring(lua, name);
  lua_insert(lua, -2);
  lua_rawset(lua, LUA_GLOBALSINDEX);
}

void DefineStrings(lua_State* lua, const char* name,
                   absl::Span<const std::string> strings) {
  lua_createtable(lua, static_cast<int>(strings.size()), 0);
  int position = 0;
  for (const std::string& text : strings) {
    PushString(lua, text);
    lua_rawseti(lua, -2, ++position);
  }
  DefineGlobal(lua, name);
}

void PushBytecode(lua_State* lua, absl::string_view bytecode) {
  if (luaL_loadbuffer(lua, bytecode.data(), bytecode.size(), kChunkName) != 0) {
    lua_error(lua);  // panics
  }
}

}  // namespace

uint64_t ScriptReplyLimit(uint64_t memory_bytes) {
  return std::clamp<uint64_t>(memory_bytes, 8 << 20, kMaxReplyBytes);
}

LuaInterpreter::LuaInterpreter(uint64_t memory_bytes,
                               std::function<void(absl::string_view)> log)
    : memory_bytes_(memory_bytes),
      library_{.log = std::move(log)},
      plain_(memory_bytes, 0, [this](lua_State* lua) { OpenLibraries(lua); }) {}

void LuaInterpreter::OpenLibraries(lua_State* lua) {
  OpenStandardLibrary(lua, &random_);
  PushRedisLibrary(lua, &library_);
  DefineGlobal(lua, "redis");
}

absl::Duration LuaInterpreter::MonotonicTime() const {
  return absl::FromChrono(std::chrono::steady_clock::now().time_since_epoch());
}

std::string LuaInterpreter::CheckSyntax(absl::string_view code) {
  std::string bytecode;
  return Compile(code, &bytecode);
}

std::string LuaInterpreter::Compile(absl::string_view code,
                                    std::string* bytecode) {
  lua_State* const lua = plain_.get();
  std::string error;
  if (LoadLuaSource(lua, code, kChunkName) != 0) {
    error = absl::StrCat("ERR Error compiling script (new function): ",
                         StringAt(lua, -1));
  } else {
    lua_dump(
        lua,
        [](lua_State*, const void* bytes, size_t size, void* out) {
          static_cast<std::string*>(out)->append(
              static_cast<const char*>(bytes), size);
          return 0;
        },
        bytecode);
  }
  plain_.Reset();
  return error;
}

LuaState& LuaInterpreter::Load(Compiled& script) {
  const size_t bytes = script.bytecode.size();
  if (++script.runs == kRunsBeforeOwnState && bytes > kQuicklyLoadedBytes &&
      bytes <= kLargestLoadedBytes) {
    script.state =
        std::make_unique<LuaState>(memory_bytes_, bytes, [&](lua_State* lua) {
          OpenLibraries(lua);
          PushBytecode(lua, script.bytecode);
          lua_setfield(lua, LUA_REGISTRYINDEX, kLoadedScript);
        });
    cache_bytes_ += script.state->held_bytes();
  }
  if (script.state == nullptr) {
    PushBytecode(plain_.get(), script.bytecode);
    return plain_;
  }
  lua_getfield(script.state->get(), LUA_REGISTRYINDEX, kLoadedScript);
  return *script.state;
}

absl::StatusOr<std::string> LuaInterpreter::Run(
    const Script& script, absl::Span<const std::string> keys,
    absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
    CallCommand call) {
  if (!Has(script.sha)) {
    const absl::StatusOr<ScriptSource> source = ParseShebang(script.body);
    if (!source.ok()) return source.status();
    Compiled compiled{.read_only = source->read_only};
    const std::string error = Compile(source->code, &compiled.bytecode);
    if (!error.empty()) return EncodeError(error);
    cache_bytes_ += compiled.bytecode.size();
    compiled_[script.sha] = std::move(compiled);
  }
  Compiled& compiled = compiled_[script.sha];
  LuaState& state = Load(compiled);
  lua_State* const lua = state.get();
  DefineStrings(lua, "KEYS", keys);
  DefineStrings(lua, "ARGV", arguments);
  PushString(lua, script.sha);
  lua_pushcclosure(lua, DescribeLuaError, 1);
  lua_insert(lua, -2);
  random_ = seed;
  library_.call = &call;
  library_.read_only = compiled.read_only;
  library_.protocol = Protocol::kResp2;
  Reply reply(protocol);
  if (lua_pcall(lua, 0, 1, -2) != 0 && !lua_istable(lua, -1)) {
    reply.Error(absl::StrCat("ERR ", StringAt(lua, -1)));
  } else {
    AddLuaValue(lua, library_.protocol, &reply);
  }
  std::string encoded = reply.Take();
  if (encoded.size() > ScriptReplyLimit(memory_bytes_)) ExitOutOfMemory();
  state.Reset();
  std::string().swap(library_.reply);
  if (cache_bytes_ > kMaxCacheBytes || compiled_.size() > kMaxCompiledScripts) {
    compiled_.clear();
    cache_bytes_ = 0;
  }
  return encoded;
}

}  // namespace kv739::redis
