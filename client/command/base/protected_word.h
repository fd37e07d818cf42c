// Gets a word past the parser, which would take it for an option or split a
// word such as "[a,b]" into a list.
#ifndef KV739_CLIENT_COMMAND_BASE_PROTECTED_WORD_H_
#define KV739_CLIENT_COMMAND_BASE_PROTECTED_WORD_H_

#include <string>

#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace kv739::command {

// Precedes a protected word. No argument of a program contains a NUL.
inline constexpr absl::string_view kProtected("\0--", 3);

inline void Protect(std::string* word) {
  word->insert(0, kProtected.data(), kProtected.size());
}

inline std::string Unprotected(absl::string_view word) {
  return std::string(absl::StripPrefix(word, kProtected));
}

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_PROTECTED_WORD_H_
