// The words of a command, and the numbers in them, as Redis reads them.
#ifndef KV739_SERVER_REDIS_PROTOCOL_ARGUMENTS_H_
#define KV739_SERVER_REDIS_PROTOCOL_ARGUMENTS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::redis {

// The first one is the name of the command.
using Arguments = std::vector<std::string>;

struct ParsedCommand {
  Arguments arguments;  // never empty
  // Set if the parser skipped an argument that is too large: the error to reply
  // with. `arguments` then has at least the name.
  std::string error;
};

size_t BytesOf(const Arguments& arguments);

// Decimal text of 64 bits, without spaces, "+" or leading zeros.
std::optional<int64_t> ParseInteger(absl::string_view text);
// Accepts infinity, but not NaN or spaces.
std::optional<long double> ParseFloat(absl::string_view text);
// Without an exponent or trailing zeros. The number is finite.
std::string FormatFloat(long double number);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_PROTOCOL_ARGUMENTS_H_
