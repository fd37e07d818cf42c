// The main function of the Lua process.
#ifndef KV739_SERVER_REDIS_SCRIPT_LUA_MAIN_H_
#define KV739_SERVER_REDIS_SCRIPT_LUA_MAIN_H_

#include <cstdint>

namespace kv739::redis {

// Confines this process, and answers the requests on its standard input until
// that ends. Each script gets a fresh state of at most `memory_bytes`.
void ServeScripts(uint64_t memory_bytes, uint64_t transaction_bytes);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_LUA_MAIN_H_
