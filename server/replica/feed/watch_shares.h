// Shares a group's watch requests among their callers, by the rule for
// connections (server/net/shared_pool.h): at the limit, a caller gets in only
// if another one has more than twice as many. No request is ended for that.
// Each lasts seconds at most, and its caller then has to ask again.
#ifndef KV739_SERVER_REPLICA_FEED_WATCH_SHARES_H_
#define KV739_SERVER_REPLICA_FEED_WATCH_SHARES_H_

#include <algorithm>
#include <cstddef>

#include "absl/container/flat_hash_map.h"
#include "kv/format/command.h"

namespace kv739::server {

class WatchShares {
 public:
  // Up to twice as many are open while a large share shrinks.
  explicit WatchShares(size_t limit) : limit_(limit) {}

  // False if there is no room.
  bool Add(kv::SessionOwner caller) {
    if (open_ >= limit_ && !HasClaim(caller)) return false;
    ++shares_[caller];
    ++open_;
    return true;
  }
  void Remove(kv::SessionOwner caller) {
    --open_;
    if (--shares_[caller] == 0) shares_.erase(caller);
  }
  size_t open() const { return open_; }

 private:
  bool HasClaim(kv::SessionOwner caller) const {
    const auto found = shares_.find(caller);
    const size_t own = found == shares_.end() ? 0 : found->second;
    return open_ < 2 * limit_ &&
           std::ranges::any_of(shares_, [own](const auto& share) {
             return share.second > 2 * own;
           });
  }

  const size_t limit_;
  size_t open_ = 0;
  absl::flat_hash_map<kv::SessionOwner, size_t> shares_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_WATCH_SHARES_H_
