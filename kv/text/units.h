// Numbers, sizes and durations as users type them.
#ifndef KV739_KV_TEXT_UNITS_H_
#define KV739_KV_TEXT_UNITS_H_

#include <cstdint>
#include <optional>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739 {

// Only digits: no sign, no blanks.
bool ParseDigits(absl::string_view text, uint64_t* number);

// "4096", "500K", "1.5GB" or "10 GiB". "KB" is 1000 bytes, and "K" and "KiB"
// are 1024.
std::optional<uint64_t> ParseByteSize(absl::string_view text);

// "500ms", "30s", "1.5h", "7d" or "1d12h"; never negative. Only 0 needs no
// unit.
std::optional<absl::Duration> ParseDuration(absl::string_view text);

}  // namespace kv739

#endif  // KV739_KV_TEXT_UNITS_H_
