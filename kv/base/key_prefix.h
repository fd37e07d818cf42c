// Ranges of keys and their prefixes. Keys compare as unsigned bytes.
#ifndef KV739_KV_BASE_KEY_PREFIX_H_
#define KV739_KV_BASE_KEY_PREFIX_H_

#include <algorithm>
#include <iterator>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// The first string after all that begin with `prefix`; empty if there is none.
inline std::string PrefixEnd(absl::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (!end.empty()) ++end.back();
  return end;
}

// The longest prefix of all keys in [from, to). An empty `to` is no bound.
inline absl::string_view PrefixOfRange(absl::string_view from,
                                       absl::string_view to) {
  auto size = static_cast<size_t>(
      std::mismatch(from.begin(), from.end(), to.begin(), to.end()).first -
      from.begin());
  for (; size < from.size(); ++size) {
    const std::string end = PrefixEnd(from.substr(0, size + 1));
    if (!end.empty() && (to.empty() || to > end)) break;
  }
  return from.substr(0, size);
}

// Whether a key can begin with both.
inline bool PrefixesOverlap(absl::string_view a, absl::string_view b) {
  return absl::StartsWith(a, b) || absl::StartsWith(b, a);
}

// The item whose `prefix` begins `key`, or null. The items are sorted by
// `prefix`, and no two of them overlap.
template <typename Items>
auto* FindByPrefix(Items& items, absl::string_view key) {
  const auto next = std::partition_point(
      items.begin(), items.end(),
      [key](const auto& item) { return item.prefix <= key; });
  const bool found =
      next != items.begin() && absl::StartsWith(key, std::prev(next)->prefix);
  return found ? &*std::prev(next) : nullptr;
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_KEY_PREFIX_H_
