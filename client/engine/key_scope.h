// How a client with `namespace=` sees keys: every key of a request gets the
// namespace's prefix, and every key of a result loses it. The key that equals
// the prefix is hidden, since no key is empty. Pure functions.
#ifndef KV739_CLIENT_ENGINE_KEY_SCOPE_H_
#define KV739_CLIENT_ENGINE_KEY_SCOPE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/request/request.h"

namespace kv739::client {

// INVALID_ARGUMENT, with nothing changed, if a key would become too long.
absl::Status AddKeyPrefix(absl::string_view prefix, kv::Request* request);
// For the page of such a request. Other results have no keys, except those of
// watches (see kv::WatchOptions::in_namespace).
void RemoveKeyPrefix(absl::string_view prefix, kv::ScanPage* page);

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_KEY_SCOPE_H_
