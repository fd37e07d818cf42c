// Watches the program's calls to OpenSSL, through the linker's --wrap, and ends
// the process if one key and nonce ever encrypt different bytes.
#ifndef KV739_TESTS_SUPPORT_SECURITY_NONCE_WATCH_H_
#define KV739_TESTS_SUPPORT_SECURITY_NONCE_WATCH_H_

#include <cstdint>

namespace kv739::test {

// The number of encryptions so far.
uint64_t WatchedEncryptions();

// From now on, this thread's salts follow from `seed`, so that a simulation can
// be replayed. Also forgets all nonces, which a replay repeats.
void SeedSalts(uint64_t seed);

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_SECURITY_NONCE_WATCH_H_
