#include "kv/text/units.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace kv739 {

bool ParseDigits(absl::string_view text, uint64_t* number) {
  return absl::c_all_of(text, absl::ascii_isdigit) &&
         absl::SimpleAtoi(text, number);
}

std::optional<uint64_t> ParseByteSize(absl::string_view text) {
  const std::string upper = absl::AsciiStrToUpper(text);
  text = upper;
  const bool binary =
      absl::ConsumeSuffix(&text, "IB") || !absl::ConsumeSuffix(&text, "B");
  uint64_t unit = 1;
  constexpr absl::string_view kPrefixes = "KMGT";
  const size_t prefix =
      text.empty() ? std::string::npos : kPrefixes.find(text.back());
  if (prefix != std::string::npos) {
    for (size_t n = 0; n <= prefix; ++n) unit *= binary ? 1024 : 1000;
    text.remove_suffix(1);
  }
  uint64_t bytes = 0;
  if (ParseDigits(absl::StripTrailingAsciiWhitespace(text), &bytes)) {
    if (__builtin_mul_overflow(bytes, unit, &bytes)) return std::nullopt;
    return bytes;
  }
  double count = 0;
  if (!absl::SimpleAtod(text, &count)) return std::nullopt;
  count *= static_cast<double>(unit);
  // Up to there, a double is exact to the byte.
  if (count >= 1 && count < 1e15) return static_cast<uint64_t>(count);
  return std::nullopt;
}

std::optional<absl::Duration> ParseDuration(absl::string_view text) {
  absl::Duration days;
  if (const size_t unit = text.find('d'); unit != absl::string_view::npos) {
    if (text.find_first_not_of("0123456789.") != unit ||
        !absl::ParseDuration(absl::StrCat(text.substr(0, unit), "h"), &days)) {
      return std::nullopt;
    }
    days *= 24;
    text.remove_prefix(unit + 1);
    if (text.empty()) return days;
    if (!absl::ascii_isdigit(text.front())) return std::nullopt;
  }
  absl::Duration rest;
  if (!absl::ParseDuration(text, &rest) || rest < absl::ZeroDuration()) {
    return std::nullopt;
  }
  return days + rest;
}

}  // namespace kv739
