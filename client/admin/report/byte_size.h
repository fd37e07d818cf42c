// Sizes as users type them.
#ifndef KV739_CLIENT_ADMIN_REPORT_BYTE_SIZE_H_
#define KV739_CLIENT_ADMIN_REPORT_BYTE_SIZE_H_

#include <cstdint>
#include <optional>

#include "absl/strings/string_view.h"

namespace kv739::admin {

// "4096", "500K", "1.5GB" or "10GiB"; all units are powers of 1024. None unless
// it is at least 1 and below 10^15.
std::optional<uint64_t> ParseByteSize(absl::string_view word);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_BYTE_SIZE_H_
