#include "server/redis/script/lua_state.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <lua.hpp>

#include "server/redis/script/channel.h"

namespace kv739::redis {
namespace {

constexpr size_t kArenaBytes = 128 << 10;
// The worst case is 6, for constants of one character.
constexpr size_t kArenaBytesPerBytecode = 8;

// Lua 5.1 collects when its heap has doubled, and not before it fails an
// allocation. Near the limit it must collect sooner, and in one step.
void PaceCollector(lua_State* lua, uint64_t used, uint64_t limit) {
  constexpr int kDefaultPercent = 200;
  constexpr int kLeastPausePercent = 105;
  const uint64_t halfway = 50 * (used + limit) / std::max<uint64_t>(used, 1);
  lua_gc(lua, LUA_GCSETPAUSE,
         static_cast<int>(std::clamp<uint64_t>(halfway, kLeastPausePercent,
                                               kDefaultPercent)));
  lua_gc(lua, LUA_GCSETSTEPMUL,
         halfway < kDefaultPercent ? 0 : kDefaultPercent);
}

}  // namespace

void ExitOutOfMemory() { ::_exit(kExitOutOfMemory); }

LuaState::LuaState(uint64_t memory_bytes, size_t bytecode_bytes,
                   absl::FunctionRef<void(lua_State*)> prepare)
    : memory_bytes_(memory_bytes),
      arena_(kArenaBytes + kArenaBytesPerBytecode * bytecode_bytes) {
  lua_ = lua_newstate(
      [](void* self, void* block, size_t old_size, size_t size) {
        return static_cast<LuaState*>(self)->Reallocate(block, old_size, size);
      },
      this);
  lua_atpanic(lua_, [](lua_State*) -> int { ::_exit(EXIT_FAILURE); });
  prepare(lua_);
  lua_settop(lua_, 0);
  lua_gc(lua_, LUA_GCCOLLECT, 0);  // so that short runs need none
  initial_.assign(arena_.data(), arena_.data() + arena_used_);
}

LuaState::~LuaState() { lua_close(lua_); }

void LuaState::Reset() {
  lua_close(lua_);
  std::memcpy(arena_.data(), initial_.data(), initial_.size());
}

void* LuaState::Reallocate(void* block, size_t old_size, size_t size) {
  const bool in_arena = IsInArena(block);
  const uint64_t before = heap_used_;
  if (!in_arena) heap_used_ -= old_size;
  if (!initial_.empty() &&
      std::max<uint64_t>(before, heap_used_ + size) > memory_bytes_ / 3) {
    PaceCollector(lua_, heap_used_ + size, memory_bytes_);
  }
  if (size == 0) {
    if (!in_arena) std::free(block);
    return nullptr;
  }
  void* moved = nullptr;
  if (initial_.empty()) {
    moved = TakeFromArena(size);
  } else if (size <= memory_bytes_ - heap_used_) {
    heap_used_ += size;
    moved = std::realloc(in_arena ? nullptr : block, size);
  }
  if (moved == nullptr) ExitOutOfMemory();
  if (in_arena) std::memcpy(moved, block, std::min(old_size, size));
  return moved;
}

void* LuaState::TakeFromArena(size_t size) {
  constexpr size_t kAlignment = alignof(std::max_align_t);
  if (size > arena_.size() - arena_used_) return nullptr;
  void* const block = &arena_[arena_used_];
  arena_used_ += (size + kAlignment - 1) / kAlignment * kAlignment;
  return block;
}

bool LuaState::IsInArena(const void* block) const {
  return reinterpret_cast<uintptr_t>(block) -
             reinterpret_cast<uintptr_t>(arena_.data()) <
         arena_.size();
}

}  // namespace kv739::redis
