// Redis's glob patterns, with *, ?, [a-z], [^a] and backslash escapes.
#ifndef KV739_SERVER_FRONTEND_REDIS_COMMANDS_PATTERN_H_
#define KV739_SERVER_FRONTEND_REDIS_COMMANDS_PATTERN_H_

#include <string>

#include "absl/strings/string_view.h"

namespace kv739::redis {

// Takes at most time proportional to the product of the two lengths.
bool MatchesPattern(absl::string_view pattern, absl::string_view text);
// What all matching texts start with.
std::string FixedPrefixOf(absl::string_view pattern);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_COMMANDS_PATTERN_H_
