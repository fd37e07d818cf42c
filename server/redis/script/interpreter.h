// Runs Lua scripts, each in a fresh state. Only for the Lua process; see
// LuaState.
#ifndef KV739_SERVER_REDIS_SCRIPT_INTERPRETER_H_
#define KV739_SERVER_REDIS_SCRIPT_INTERPRETER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "server/redis/script/lua_state.h"
#include "server/redis/script/redis_library.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

// A reply may repeat one string, and the server holds a copy of it.
uint64_t ScriptReplyLimit(uint64_t memory_bytes);

class LuaInterpreter final : public ScriptInterpreter {
 public:
  LuaInterpreter(uint64_t memory_bytes,
                 std::function<void(absl::string_view)> log);

  bool Has(const std::string& sha) const override {
    return compiled_.contains(sha);
  }
  absl::StatusOr<std::string> Run(const Script& script,
                                  absl::Span<const std::string> keys,
                                  absl::Span<const std::string> arguments,
                                  Protocol protocol, uint64_t seed,
                                  CallCommand call) override;
  absl::Duration MonotonicTime() const override;
  // The error, or empty.
  std::string CheckSyntax(absl::string_view code);

 private:
  struct Compiled {
    std::string bytecode;
    bool read_only = false;
    uint64_t runs = 0;
    // Of a large script that runs often: a state that has it loaded.
    std::unique_ptr<LuaState> state;
  };

  void OpenLibraries(lua_State* lua);
  // Returns the error, or sets `bytecode`.
  std::string Compile(absl::string_view code, std::string* bytecode);
  // Pushes the function.
  LuaState& Load(Compiled& script);

  const uint64_t memory_bytes_;
  RedisLibraryState library_;
  uint64_t random_ = 0;
  LuaState plain_;
  absl::flat_hash_map<std::string, Compiled> compiled_;  // by SHA-1
  size_t cache_bytes_ = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_INTERPRETER_H_
