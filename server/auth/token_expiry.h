// Expiry of access tokens: the check of a caller, and the warning before it.
// Warnings do not name tokens, since only admins may list them.
#ifndef KV739_SERVER_TOKEN_EXPIRY_H_
#define KV739_SERVER_TOKEN_EXPIRY_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_map.h"
#include "kv/net/principal.h"

namespace kv739::server {

// UNAUTHENTICATED if the caller's token has expired or is no longer in `map`.
absl::Status CheckTokenValid(const Principal& caller,
                             const kv::ClusterMap& map);

// An expired token counts until it is removed or replaced. 0: none expires.
int64_t EarliestTokenExpiry(const kv::ClusterMap& map);
// Empty unless a token has expired or expires within kWarnBeforeExpiry.
std::string TokenExpiryNotice(const kv::ClusterMap& map, absl::Time now);

// Logs that notice when it changes, and once a day. One thread.
class TokenExpiryLog {
 public:
  void Look(const kv::ClusterMap& map, absl::Time now);

 private:
  std::string logged_;
  absl::Time logged_at_ = absl::InfinitePast();
};

}  // namespace kv739::server

#endif  // KV739_SERVER_TOKEN_EXPIRY_H_
