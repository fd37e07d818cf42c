// Prefixes are parts of keys, so not every caller may learn them.
#ifndef KV739_SERVER_AUTH_PREFIX_VISIBILITY_H_
#define KV739_SERVER_AUTH_PREFIX_VISIBILITY_H_

#include <algorithm>

#include "absl/strings/string_view.h"
#include "kv/base/key_prefix.h"
#include "server/auth/requester.h"

namespace kv739::server {

// Whether an admitted caller may read at least one key with this prefix. One
// without credentials is admitted only where it may read all keys.
inline bool MaySeePrefix(const Caller& caller, absl::string_view prefix) {
  return caller == nullptr ||
         std::ranges::any_of(caller->grants, [prefix](const Grant& grant) {
           return kv::PrefixesOverlap(grant.prefix, prefix);
         });
}

}  // namespace kv739::server

#endif  // KV739_SERVER_AUTH_PREFIX_VISIBILITY_H_
