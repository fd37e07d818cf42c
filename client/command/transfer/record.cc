#include "client/command/transfer/record.h"

#include <cstring>

#include "absl/strings/str_cat.h"
#include "client/command/report/text.h"

namespace kv739::command::transfer {

bool IsValidUtf8(absl::string_view bytes) {
  constexpr uint64_t kHighBits = 0x8080808080808080;
  uint64_t word = 0;
  while (bytes.size() >= sizeof word) {
    std::memcpy(&word, bytes.data(), sizeof word);
    if ((word & kHighBits) != 0) break;
    bytes.remove_prefix(sizeof word);
  }
  return IsUtf8(bytes);
}

std::string Excerpt(absl::string_view bytes) {
  constexpr size_t kShown = 60;
  return absl::StrCat("'", Escape(bytes.substr(0, kShown)),
                      bytes.size() > kShown ? "...'" : "'");
}

}  // namespace kv739::command::transfer
