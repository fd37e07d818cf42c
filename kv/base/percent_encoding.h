// The percent-encoding of URLs.
#ifndef KV739_KV_BASE_PERCENT_ENCODING_H_
#define KV739_KV_BASE_PERCENT_ENCODING_H_

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/string_view.h"

namespace kv739 {

// Appends the decoded text. False if a % lacks its two hexadecimal digits; it
// is then appended as it is.
inline bool AppendPercentDecoded(absl::string_view text, std::string* out) {
  bool valid = true;
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '%' && at + 2 < text.size() &&
        absl::ascii_isxdigit(text[at + 1]) &&
        absl::ascii_isxdigit(text[at + 2])) {
      *out += absl::HexStringToBytes(text.substr(at + 1, 2));
      at += 2;
    } else {
      valid = valid && text[at] != '%';
      *out += text[at];
    }
  }
  return valid;
}

}  // namespace kv739

#endif  // KV739_KV_BASE_PERCENT_ENCODING_H_
