// Commands as users of redis-cli and etcdctl type them.
#ifndef KV739_CLIENT_COMMAND_SYNONYMS_H_
#define KV739_CLIENT_COMMAND_SYNONYMS_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::command {

// Rewrites the command that starts at (*words)[at] in the words of kv739, if
// it has an exact equivalent: `SETEX k 30 v` becomes `set k v --ttl 30s`.
void TranslateCommand(size_t at, std::vector<std::string>* words);

// What to type instead of the unknown command `word`, or "".
absl::string_view ReplacementFor(absl::string_view word);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SYNONYMS_H_
