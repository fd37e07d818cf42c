// Bugs that the tests must find: KV739_PLANTED(name) marks a place where a
// known bug of a store like this one can be enabled. In builds for installation
// it is the constant `false`. In the others it is true for the name in
// `planted_bug`, which only test programs set (tests/support/planted_bug.cc).
//
// The names and what they do are listed in tests/planted/bugs.txt.
#ifndef KV739_RAFT_PLANTED_H_
#define KV739_RAFT_PLANTED_H_

#ifdef KV739_PLANTED_BUGS

#include <cstring>

namespace kv739 {

// Set before main(), or never.
[[gnu::visibility("hidden")]] inline const char* planted_bug = nullptr;

}  // namespace kv739

#define KV739_PLANTED(name)                                \
  (__builtin_expect(::kv739::planted_bug != nullptr, 0) && \
   std::strcmp(::kv739::planted_bug, #name) == 0)

#else
#define KV739_PLANTED(name) false
#endif

#endif  // KV739_RAFT_PLANTED_H_
