#include "client/admin/report/byte_size.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"

namespace kv739::admin {

std::optional<uint64_t> ParseByteSize(absl::string_view word) {
  const std::string upper = absl::AsciiStrToUpper(word);
  absl::string_view text = upper;
  if (!absl::ConsumeSuffix(&text, "IB")) absl::ConsumeSuffix(&text, "B");
  constexpr absl::string_view kUnits = "KMGT";
  double unit = 1;
  if (const size_t power = text.empty() ? text.npos : kUnits.find(text.back());
      power != text.npos) {
    unit = static_cast<double>(uint64_t{1024} << (10 * power));
    text.remove_suffix(1);
  }
  double count = 0;
  if (absl::SimpleAtod(text, &count) && count * unit >= 1 &&
      count * unit < 1e15) {
    return static_cast<uint64_t>(count * unit);
  }
  return std::nullopt;
}

}  // namespace kv739::admin
