#include "kv/text/json_syntax.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"

namespace kv739 {

std::optional<JsonError> FindJsonError(absl::string_view text) {
  struct Locator : nlohmann::detail::json_sax_acceptor<nlohmann::json> {
    bool parse_error(size_t position, const std::string& /*token*/,
                     const nlohmann::json::exception& /*error*/) {
      byte = position;
      return false;
    }
    size_t byte = 1;  // counts from 1
  } locator;
  if (nlohmann::json::sax_parse(text.begin(), text.end(), &locator)) {
    return std::nullopt;
  }
  const absl::string_view before = text.substr(0, locator.byte - 1);
  JsonError error;
  error.offset = before.size();
  error.line += std::count(before.begin(), before.end(), '\n');
  error.column += before.size() - (before.rfind('\n') + 1);
  return error;
}

std::string DescribeJsonError(absl::string_view text) {
  const std::optional<JsonError> error = FindJsonError(text);
  if (!error.has_value()) return "";
  return absl::StrCat(
      error->offset == text.size() ? "unexpected end" : "syntax error",
      " at line ", error->line, ", column ", error->column);
}

}  // namespace kv739
