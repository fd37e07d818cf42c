// The keys of pages, which hold what does not fit into the value of their
// owner. They are longer than any key of the released calls, and begin with
// bytes that no Redis key may have. This is a stored format.
#ifndef KV739_KV_BASE_PAGE_KEY_H_
#define KV739_KV_BASE_PAGE_KEY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/base/types.h"

namespace kv739::kv {

inline constexpr char kPagePrefixBytes[kMaxKeyBytes] = {'\xff'};
inline constexpr absl::string_view kPagePrefix{kPagePrefixBytes, kMaxKeyBytes};
inline constexpr size_t kPageKeyOverhead = kMaxKeyBytes + 16;
inline constexpr size_t kMaxStoredKeyBytes =
    kMaxLongKeyBytes + kPageKeyOverhead;

// A page's id names its collection, or is one of these.
inline constexpr uint64_t kHeldRootId = 0;  // elements that are being delivered
inline constexpr uint64_t kMessagesId = 1;  // what a server last published
inline constexpr uint64_t kPresenceId = 2;  // a server has subscribers
inline constexpr uint64_t kFirstCollectionId = 4;
// The owner of the pages of publish/subscribe.
inline constexpr absl::string_view kMessagesOwner{"\xff\0messages", 10};

inline std::string PageKey(absl::string_view owner, uint64_t id,
                           uint64_t number) {
  std::string key = absl::StrCat(kPagePrefix, owner);
  AppendBigEndian64(&key, id);
  AppendBigEndian64(&key, number);
  return key;
}

inline bool IsPageKey(absl::string_view key) {
  return key.size() > kPageKeyOverhead && absl::StartsWith(key, kPagePrefix);
}

// The key that decides the slot, role, namespace and subscriptions of `key`.
inline absl::string_view OwnerOfKey(absl::string_view key) {
  return IsPageKey(key)
             ? key.substr(kPagePrefix.size(), key.size() - kPageKeyOverhead)
             : key;
}

// `key` with another owner.
inline std::string WithOwner(absl::string_view key, absl::string_view owner) {
  if (!IsPageKey(key)) return std::string(owner);
  return absl::StrCat(kPagePrefix, owner, key.substr(key.size() - 16));
}

inline uint64_t IdOfPage(absl::string_view page) {
  uint64_t id = 0;
  Reader(page.substr(page.size() - 16)).BigEndian64(&id);
  return id;
}

inline std::string HeldRootOf(absl::string_view list) {
  return PageKey(list, kHeldRootId, 0);
}

// The key of the root that refers to this page, if it is one of a collection.
// Collections of held elements have the odd ids.
inline std::optional<std::string> RootOfPage(absl::string_view key) {
  if (!IsPageKey(key) || IdOfPage(key) < kFirstCollectionId) return {};
  const absl::string_view owner = OwnerOfKey(key);
  return IdOfPage(key) % 2 == 0 ? std::string(owner) : HeldRootOf(owner);
}

// A page of publish/subscribe, which backups skip.
inline bool IsTransientKey(absl::string_view key) {
  return IsPageKey(key) &&
         (IdOfPage(key) == kMessagesId || IdOfPage(key) == kPresenceId);
}

// Which keys a listing or a watch returns. The numbers are on the wire.
enum class KeyKinds : uint8_t {
  kShort,
  kLong,       // and short ones
  kPages,      // and all other keys, except transient ones
  kTransient,  // only
  kLast = kTransient,
};

inline bool IsOfKinds(absl::string_view key, KeyKinds kinds) {
  if (kinds == KeyKinds::kTransient) return IsTransientKey(key);
  if (key.size() <= kMaxKeyBytes) return true;
  if (kinds == KeyKinds::kPages) return !IsTransientKey(key);
  return kinds == KeyKinds::kLong && !absl::StartsWith(key, kPagePrefix);
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_PAGE_KEY_H_
