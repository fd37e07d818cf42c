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

// What "KB" means. Both are released: settings are decimal, the command binary.
enum class Kilobyte : uint16_t { kDecimal = 1000, kBinary = 1024 };

// "4096", "500K", "1.5GB" or "10 GiB". "K" and "KiB" are always 1024 bytes.
std::optional<uint64_t> ParseByteSize(absl::string_view text,
                                      Kilobyte kilobyte);

// "500ms", "30s", "1.5h", "7d" or "1d12h"; never negative. Only 0 needs no
// unit.
std::optional<absl::Duration> ParseDuration(absl::string_view text);

}  // namespace kv739

#endif  // KV739_KV_TEXT_UNITS_H_
