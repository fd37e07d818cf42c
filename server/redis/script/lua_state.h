// A Lua state that can be reset to its initial bytes, which is several times
// faster than making a new one and loading its libraries.
//
// Only for the Lua process: at the memory limit it exits, so that no script can
// catch the error and continue.
#ifndef KV739_SERVER_REDIS_SCRIPT_LUA_STATE_H_
#define KV739_SERVER_REDIS_SCRIPT_LUA_STATE_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"

struct lua_State;

namespace kv739::redis {

[[noreturn]] void ExitOutOfMemory();

class LuaState {
 public:
  // `prepare` must leave no pointer to memory from malloc() in the state. It
  // may load that much bytecode.
  LuaState(uint64_t memory_bytes, size_t bytecode_bytes,
           absl::FunctionRef<void(lua_State*)> prepare);
  LuaState(const LuaState&) = delete;
  LuaState& operator=(const LuaState&) = delete;
  ~LuaState();

  lua_State* get() const { return lua_; }
  size_t held_bytes() const { return arena_.size() + initial_.size(); }
  // Returns to the state after `prepare`.
  void Reset();

 private:
  void* Reallocate(void* block, size_t old_size, size_t size);
  void* TakeFromArena(size_t size);
  bool IsInArena(const void* block) const;

  const uint64_t memory_bytes_;
  std::vector<char> arena_;  // what `prepare` has allocated; never freed
  size_t arena_used_ = 0;
  std::vector<char> initial_;  // a copy of it; empty during `prepare`
  uint64_t heap_used_ = 0;
  lua_State* lua_ = nullptr;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_LUA_STATE_H_
