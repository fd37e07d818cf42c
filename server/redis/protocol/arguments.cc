#include "server/redis/protocol/arguments.h"

#include <array>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "absl/strings/ascii.h"

namespace kv739::redis {
namespace {

// The largest long double has 4933 digits.
constexpr size_t kMaxFloatBytes = 5 << 10;

}  // namespace

size_t BytesOf(const Arguments& arguments) {
  size_t bytes = 0;
  for (const std::string& word : arguments)
    bytes += sizeof(std::string) + word.size();
  return bytes;
}

std::optional<int64_t> ParseInteger(absl::string_view text) {
  int64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, number);
  if (parsed.ec != std::errc() || parsed.ptr != end) return std::nullopt;
  const bool leading_zero = text != "0" && text[text[0] == '-' ? 1 : 0] == '0';
  return leading_zero ? std::nullopt : std::optional(number);
}

std::optional<long double> ParseFloat(absl::string_view text) {
  if (text.empty() || text.size() >= kMaxFloatBytes ||
      absl::ascii_isspace(text[0])) {
    return std::nullopt;
  }
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const long double number = std::strtold(terminated.c_str(), &end);
  if (end != terminated.c_str() + terminated.size() || std::isnan(number) ||
      (errno == ERANGE && (std::isinf(number) || number == 0))) {
    return std::nullopt;
  }
  return number;
}

std::string FormatFloat(long double number) {
  std::array<char, kMaxFloatBytes> buffer{};
  std::snprintf(buffer.data(), buffer.size(), "%.17Lf", number);
  std::string text = buffer.data();
  text.erase(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  return text == "-0" ? "0" : text;
}

}  // namespace kv739::redis
