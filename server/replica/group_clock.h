// One replica's reading of its group's clock: the last time in the log, plus
// the monotonic time since this replica applied it. It can only lag behind true
// time, so keys never expire early (docs/internals/data_model.md).
#ifndef KV739_SERVER_REPLICA_GROUP_CLOCK_H_
#define KV739_SERVER_REPLICA_GROUP_CLOCK_H_

#include <cstdint>

#include "kv/expiry/expiry_index.h"
#include "raft/types.h"

namespace kv739::server {

class GroupClock {
 public:
  GroupClock(const kv::ClockState& state, uint64_t now_nanos) {
    Set(state, now_nanos);
  }

  // After entries were applied or the state was replaced. A leader does not set
  // its clock, or it would lose the time of a commit with each entry.
  void Observe(const kv::ClockState& state, uint64_t now_nanos, bool leads) {
    if (state.set_at == seen_at_) return;
    seen_at_ = state.set_at;
    if (!leads) Set(state, now_nanos);
  }
  kv::Millis Now(uint64_t now_nanos) const {
    return set_to_ +
           (now_nanos > set_nanos_ ? now_nanos - set_nanos_ : 0) / 1'000'000;
  }

 private:
  void Set(const kv::ClockState& state, uint64_t now_nanos) {
    seen_at_ = state.set_at;
    set_to_ = state.now;
    set_nanos_ = now_nanos;
  }

  raft::Index seen_at_;
  kv::Millis set_to_ = 0;
  uint64_t set_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_GROUP_CLOCK_H_
