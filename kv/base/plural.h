// A number with a noun, for messages.
#ifndef KV739_KV_BASE_PLURAL_H_
#define KV739_KV_BASE_PLURAL_H_

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// "1 server", "5 servers". Pass `many` if an added "s" is not enough:
// Counted(n, "group has", "groups have").
inline std::string Counted(uint64_t n, absl::string_view one,
                           absl::string_view many = "") {
  if (n == 1) return absl::StrCat("1 ", one);
  return many.empty() ? absl::StrCat(n, " ", one, "s")
                      : absl::StrCat(n, " ", many);
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_PLURAL_H_
