// The keys of some kinds whose owners have a prefix. In each slot they are in
// two runs, because pages are stored apart from their owners.
#ifndef KV739_KV_KEY_SELECTION_H_
#define KV739_KV_KEY_SELECTION_H_

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "kv/base/key_prefix.h"
#include "kv/base/page_key.h"

namespace kv739::kv {

class KeySelection {
 public:
  KeySelection(absl::string_view prefix, KeyKinds kinds)
      : prefix_(prefix),
        pages_(kinds >= KeyKinds::kPages ? absl::StrCat(kPagePrefix, prefix)
                                         : prefix_),
        kinds_(kinds) {}

  // No selected key is below it.
  const std::string& first() const { return std::min(prefix_, pages_); }
  bool Has(absl::string_view key) const {
    return absl::StartsWith(OwnerOfKey(key), prefix_) && IsOfKinds(key, kinds_);
  }
  // Where to go on after a key that is not selected. None: in the next slot.
  std::optional<std::string> After(absl::string_view key) const {
    if (!absl::StartsWith(key, prefix_) && !absl::StartsWith(key, pages_)) {
      if (key < first()) return first();
      const std::string& second = std::max(prefix_, pages_);
      return key < second ? std::optional(second) : std::nullopt;
    }
    if (kinds_ >= KeyKinds::kPages) return std::string(key) + '\0';
    // All longer keys with this start are hidden too.
    std::string end = PrefixEnd(key.substr(0, kMaxKeyBytes));
    return end.empty() ? std::nullopt : std::optional(std::move(end));
  }

 private:
  std::string prefix_;
  std::string pages_;
  KeyKinds kinds_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_KEY_SELECTION_H_
