// Lua 5.1 keeps all strings in one hash table, and hashes at most 32 bytes of
// each. Similar jobs then share a bucket, so a script's cost grows with the
// square of their number. The linker sends Lua's calls of luaS_newlstr() here,
// where long strings get a hash of all their bytes, as they do in Redis.
#include <xxhash.h>

#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <lua.hpp>

namespace kv739::redis {
namespace {

// These are the beginnings of Lua's own structs, which it does not install.
static_assert(LUA_VERSION_NUM == 501);
struct InternedString {  // its bytes follow
  InternedString* next;
  uint8_t type;
  uint8_t marks;
  uint8_t reserved;
  unsigned hash;
  size_t size;
};
struct LuaGlobals {
  InternedString** buckets;
  uint32_t strings;
  int bucket_count;  // a power of two
  lua_Alloc allocate;
  void* allocator;
  uint8_t white;  // the collector's mark for new objects
};
struct LuaThread {
  void* next;
  uint8_t type;
  uint8_t marks;
  uint8_t status;
  void* top;
  void* base;
  LuaGlobals* globals;
};

constexpr size_t kShortestSampledString = 32;
constexpr uint8_t kWhiteMarks = 3;

}  // namespace

// NOLINTBEGIN(*-reserved-identifier,readability-identifier-naming)
extern "C" {
void* __real_luaS_newlstr(lua_State* lua, const char* bytes, size_t size);
void* luaM_realloc_(lua_State* lua, void* block, size_t old_size, size_t size);
void luaS_resize(lua_State* lua, int bucket_count);

[[gnu::used]] void* __wrap_luaS_newlstr(lua_State* lua, const char* bytes,
                                        size_t size) {
  if (size < kShortestSampledString)
    return __real_luaS_newlstr(lua, bytes, size);
  LuaGlobals& all = *reinterpret_cast<LuaThread*>(lua)->globals;
  const auto hash = static_cast<unsigned>(XXH3_64bits(bytes, size));
  InternedString*& bucket = all.buckets[hash & (all.bucket_count - 1)];
  for (InternedString* one = bucket; one != nullptr; one = one->next) {
    if (one->hash == hash && one->size == size &&
        std::memcmp(one + 1, bytes, size) == 0) {
      // The collector may have found it dead, and not have freed it yet.
      if ((one->marks & ~all.white & kWhiteMarks) != 0)
        one->marks ^= kWhiteMarks;
      return one;
    }
  }
  auto* const added = static_cast<InternedString*>(
      luaM_realloc_(lua, nullptr, 0, sizeof(InternedString) + size + 1));
  *added = {bucket, LUA_TSTRING, static_cast<uint8_t>(all.white & kWhiteMarks),
            0,      hash,        size};
  static_cast<char*>(std::memcpy(added + 1, bytes, size))[size] = '\0';
  bucket = added;
  if (++all.strings > static_cast<uint32_t>(all.bucket_count) &&
      all.bucket_count <= INT_MAX / 2) {
    luaS_resize(lua, 2 * all.bucket_count);
  }
  return added;
}
}
// NOLINTEND(*-reserved-identifier,readability-identifier-naming)

}  // namespace kv739::redis
