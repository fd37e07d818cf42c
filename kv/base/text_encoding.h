// Hexadecimal digits and the percent-encoding of URLs. For base64 and for
// writing hexadecimal digits, use absl/strings/escaping.h.
#ifndef KV739_KV_BASE_TEXT_ENCODING_H_
#define KV739_KV_BASE_TEXT_ENCODING_H_

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace kv739 {

// None unless `digits` are pairs of hexadecimal digits, in either case.
inline std::optional<std::string> DecodeHex(absl::string_view digits) {
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (const char* at = digits.begin(); at != digits.end(); at += 2) {
    uint8_t byte = 0;
    if (std::from_chars(at, at + 2, byte, 16).ptr != at + 2)
      return std::nullopt;
    bytes += static_cast<char>(byte);
  }
  return bytes;
}

// The byte of the two hexadecimal digits that `text` begins with.
inline std::optional<char> LeadingHexByte(absl::string_view text) {
  const std::string byte = DecodeHex(text.substr(0, 2)).value_or("");
  return byte.empty() ? std::nullopt : std::optional(byte.front());
}

// Appends the decoded text. False if a % lacks its two hexadecimal digits; it
// is then appended as it is.
inline bool AppendPercentDecoded(absl::string_view text, std::string* out) {
  bool valid = true;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      *out += text[at];
      continue;
    }
    const std::optional<char> byte = LeadingHexByte(text.substr(at + 1));
    *out += byte.value_or('%');
    valid = valid && byte.has_value();
    if (byte) at += 2;
  }
  return valid;
}

// Roles in certificates are released in lower case; S3 signs upper case.
enum class HexCase : uint8_t { kLower, kUpper };

// Letters, digits, "-._~" and `kept` stay as they are.
inline std::string PercentEncode(absl::string_view text, HexCase hex_case,
                                 absl::string_view kept = "") {
  std::string encoded;
  for (const char c : text) {
    if (absl::ascii_isalnum(c) || absl::StrContains("-._~", c) ||
        absl::StrContains(kept, c)) {
      encoded += c;
      continue;
    }
    std::string digits = absl::BytesToHexString({&c, 1});
    if (hex_case == HexCase::kUpper) absl::AsciiStrToUpper(&digits);
    encoded.append("%").append(digits);
  }
  return encoded;
}

}  // namespace kv739

#endif  // KV739_KV_BASE_TEXT_ENCODING_H_
