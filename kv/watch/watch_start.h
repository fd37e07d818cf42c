// Finds the serials at which a new watch starts. It subscribes in every group
// twice. The serials of one round count if exactly one group served each slot,
// and no group's slots had changed by the next round.
#ifndef KV739_KV_WATCH_WATCH_START_H_
#define KV739_KV_WATCH_WATCH_START_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "kv/request/feed.h"

namespace kv739::kv {

class WatchStart {
 public:
  void Add(FeedAnswer answer) {
    const raft::GroupId group = answer.group;
    round_[group] = std::move(answer);
  }
  bool Has(raft::GroupId group) const { return round_.contains(group); }
  // Call it when all groups have answered. None: another round is needed.
  std::optional<std::map<raft::GroupId, Version>> EndRound();
  // How long the servers should delay the next round.
  uint32_t pause_ms() const;

 private:
  bool CoversAllSlots() const;

  std::map<raft::GroupId, FeedAnswer> round_;
  std::map<raft::GroupId, FeedAnswer> before_;  // empty unless it covered all
  uint32_t rounds_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_WATCH_START_H_
