// Locates the syntax error in a text that is not JSON.
#ifndef KV739_KV_TEXT_JSON_SYNTAX_H_
#define KV739_KV_TEXT_JSON_SYNTAX_H_

#include <cstddef>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739 {

struct JsonError {
  size_t offset = 0;  // the size of the text if it ends too early
  size_t line = 1;
  size_t column = 1;  // in bytes
};

// Nothing if `text` is valid. Builds no tree.
std::optional<JsonError> FindJsonError(absl::string_view text);

// "syntax error at line 2, column 7", or "" if `text` is valid.
std::string DescribeJsonError(absl::string_view text);

}  // namespace kv739

#endif  // KV739_KV_TEXT_JSON_SYNTAX_H_
