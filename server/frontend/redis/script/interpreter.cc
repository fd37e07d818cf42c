#include "server/frontend/redis/script/interpreter.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <lua.hpp>
#include <new>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "server/frontend/redis/commands/sha1.h"
#include "server/frontend/redis/script/channel.h"
#include "server/frontend/redis/script/confinement.h"
#include "server/frontend/redis/script/lua_state.h"
#include "server/frontend/redis/script/lua_values.h"
#include "server/frontend/redis/script/redis_library.h"
#include "server/frontend/redis/script/standard_library.h"

namespace kv739::redis {
namespace {

constexpr char kChunkName[] = "@user_script";
constexpr size_t kMaxCompiledBytes = 8 << 20;
constexpr size_t kMaxCompiledScripts = 1000;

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

bool DefineStrings(lua_State* lua, const char* name, kv::Reader* in) {
  uint64_t count = 0;
  if (!in->Varint(&count)) return false;
  lua_createtable(lua, static_cast<int>(count), 0);
  for (uint64_t i = 1; i <= count; ++i) {
    absl::string_view text;
    if (!in->Bytes(&text)) return false;
    PushString(lua, text);
    lua_rawseti(lua, -2, static_cast<int>(i));
  }
  DefineGlobal(lua, name);
  return true;
}

// A reply may repeat one string, and the server holds a copy of it.
uint64_t ScriptReplyLimit(uint64_t memory_bytes) {
  return std::clamp<uint64_t>(memory_bytes, 8 << 20, kMaxReplyBytes);
}

class Interpreter {
 public:
  Interpreter(ScriptChannel* server, uint64_t memory_bytes)
      : library_{.server = server},
        reply_limit_(ScriptReplyLimit(memory_bytes)),
        state_(memory_bytes, [this](lua_State* lua) {
          OpenStandardLibrary(lua, &random_);
          PushRedisLibrary(lua, &library_);
          DefineGlobal(lua, "redis");
        }) {}

  // False if the server has gone.
  bool AnswerRequest() {
    ScriptChannel& server = *library_.server;
    const std::optional<ScriptMessage> request = server.Receive(SIZE_MAX);
    if (!request) return false;
    const std::optional<std::string> reply =
        request->kind == ScriptMessage::Kind::kRun ? Run(request->payload)
                                                   : Load(request->payload);
    if (reply && reply->size() > reply_limit_) ExitOutOfMemory();
    if (!reply || !server.Send(ScriptMessage::Kind::kReply, *reply)) {
      return false;
    }
    server.Trim();
    state_.Reset();
    return true;
  }

 private:
  // Pushes the function, or returns the error.
  std::string Load(absl::string_view source) {
    lua_State* const lua = state_.get();
    const auto known = compiled_.find(source);
    const int result = known == compiled_.end()
                           ? LoadLuaSource(lua, source, kChunkName)
                           : luaL_loadbuffer(lua, known->second.data(),
                                             known->second.size(), kChunkName);
    if (result != 0) {
      return absl::StrCat("ERR Error compiling script (new function): ",
                          StringAt(lua, -1));
    }
    if (known == compiled_.end()) Remember(source);
    return "";
  }

  void Remember(absl::string_view source) {
    std::string bytecode;
    lua_dump(
        state_.get(),
        [](lua_State*, const void* bytes, size_t size, void* out) {
          static_cast<std::string*>(out)->append(
              static_cast<const char*>(bytes), size);
          return 0;
        },
        &bytecode);
    if (compiled_bytes_ >= kMaxCompiledBytes ||
        compiled_.size() >= kMaxCompiledScripts) {
      compiled_.clear();
      compiled_bytes_ = 0;
    }
    compiled_bytes_ += source.size() + bytecode.size();
    compiled_.emplace(source, std::move(bytecode));
  }

  std::optional<std::string> Run(absl::string_view request) {
    lua_State* const lua = state_.get();
    kv::Reader in(request);
    bool resp3 = false;
    absl::string_view sha;
    absl::string_view source;
    if (!in.Bool(&resp3) || !in.Fixed64(&random_) || !in.Bytes(&sha) ||
        !in.Bytes(&source) || !DefineStrings(lua, "KEYS", &in) ||
        !DefineStrings(lua, "ARGV", &in)) {
      return std::nullopt;
    }
    PushString(lua, sha);
    lua_pushcclosure(lua, DescribeLuaError, 1);
    if (const std::string error = Load(source); !error.empty()) {
      return EncodeError(error);
    }
    library_.protocol = Protocol::kResp2;
    if (lua_pcall(lua, 0, 1, -2) != 0 && !lua_istable(lua, -1)) {
      return EncodeError(absl::StrCat("ERR ", StringAt(lua, -1)));
    }
    Reply reply(resp3 ? Protocol::kResp3 : Protocol::kResp2);
    AddLuaValue(lua, library_.protocol, &reply);
    return reply.Take();
  }

  RedisLibraryState library_;
  const uint64_t reply_limit_;
  uint64_t random_ = 0;
  LuaState state_;
  absl::flat_hash_map<std::string, std::string> compiled_;  // by source
  size_t compiled_bytes_ = 0;
};

}  // namespace

void ServeScripts(uint64_t memory_bytes) {
  std::set_new_handler(ExitOutOfMemory);
  std::atexit(ExitOutOfMemory);  // cjson calls exit() if malloc() fails
  Sha1Hex("");                   // OpenSSL reads files on its first use
  // Beside Lua's memory there are cjson's buffers, the reply while it grows,
  // and the allocator's gaps.
  const absl::Status confined =
      ConfineProcess(2 * memory_bytes + 4 * ScriptReplyLimit(memory_bytes));
  ScriptChannel server(STDIN_FILENO, STDOUT_FILENO);
  if (!server.Send(ScriptMessage::Kind::kReady, confined.message()) ||
      !confined.ok()) {
    return;
  }
  Interpreter interpreter(&server, memory_bytes);
  while (interpreter.AnswerRequest()) {
  }
}

}  // namespace kv739::redis
