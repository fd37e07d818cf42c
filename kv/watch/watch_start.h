// Finds the serials at which a new watch starts. It subscribes in the groups
// twice. A round ends as soon as exactly one group serves each slot, so it
// never waits for a group without slots. Its serials count if the slots of
// their groups had not changed by the next round.
#ifndef KV739_KV_WATCH_WATCH_START_H_
#define KV739_KV_WATCH_WATCH_START_H_

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "kv/request/feed.h"

namespace kv739::kv {

inline bool ServesNoSlot(const FeedAnswer& answer) {
  return answer.served.find_first_not_of('\0') == std::string::npos;
}

class WatchStart {
 public:
  void Add(FeedAnswer answer) {
    const raft::GroupId group = answer.group;
    round_[group] = std::move(answer);
  }
  bool Has(raft::GroupId group) const { return round_.contains(group); }
  bool CoversAllSlots() const;
  // Call it when that is true, and ignore the round's remaining requests. None:
  // another round is needed. Groups without slots may be missing.
  std::optional<std::map<raft::GroupId, Version>> EndRound();

 private:
  std::map<raft::GroupId, FeedAnswer> round_;  // each group's latest answer
  std::map<raft::GroupId, FeedAnswer> before_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_WATCH_START_H_
