#include "client/command/base/json_line.h"

#include "absl/strings/str_cat.h"

namespace kv739::command {

std::string JsonLine(const nlohmann::ordered_json& json) {
  const std::string text = json.dump(
      -1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
  const auto byte = [&text](size_t at) {
    return static_cast<unsigned char>(text[at]);
  };
  std::string line;
  line.reserve(text.size() + 1);
  for (size_t at = 0; at < text.size(); ++at) {
    // In UTF-8, U+0080 to U+009F are 0xc2 and then their own number.
    const bool two_bytes = byte(at) == 0xc2 && byte(at + 1) < 0xa0;
    if (two_bytes) ++at;
    if (two_bytes || byte(at) == 0x7f) {
      absl::StrAppend(&line, "\\u", absl::Hex(byte(at), absl::kZeroPad4));
    } else {
      line.push_back(text[at]);
    }
  }
  line.push_back('\n');
  return line;
}

}  // namespace kv739::command
