// Logs are not encrypted, so a server with a master key keeps the keys of users
// out of them. It sets this flag at startup, and any thread may read it.
#ifndef KV739_KV_BASE_LOG_PRIVACY_H_
#define KV739_KV_BASE_LOG_PRIVACY_H_

#include <atomic>

namespace kv739::kv {

inline constinit std::atomic<bool> keys_hidden_from_logs{false};

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_LOG_PRIVACY_H_
